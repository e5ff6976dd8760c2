"""Many persistent sessions."""

from support.mqtt import SUBACK, SUBSCRIBE, Client, packet, text


def leave_sessions(nodes, topic, count):
    names = [f"device-{number}" for number in range(count)]
    for first in range(0, count, 200):
        devices = [
            Client(nodes[number % len(nodes)].port, names[number], connect=False)
            for number in range(first, min(count, first + 200))
        ]
        for device in devices:
            device.send(device.connect_packet(clean=False) + packet(SUBSCRIBE, 2, b"\0\1" + text(topic) + b"\1"))
        for device in devices:
            device.reply(SUBACK, 1)
            device.disconnect()
    return names
