"""librdkafka's mock cluster on loopback, read by kafka-python."""

import ctypes
from ctypes import c_char_p, c_int, c_size_t, c_void_p

from kafka import KafkaConsumer, TopicPartition

from support.waiting import wait_for

PRODUCE = 0
UNKNOWN_TOPIC, NOT_LEADER, TOO_LARGE, NOT_ENOUGH_REPLICAS, TOPIC_FORBIDDEN, OUT_OF_ORDER = 3, 6, 10, 19, 29, 45
INVALID_TOPIC = 17
# The mock closes the connection.
TRANSPORT = -195

LIBRARY = ctypes.CDLL("librdkafka.so.1")
for function in (LIBRARY.rd_kafka_conf_new, LIBRARY.rd_kafka_new, LIBRARY.rd_kafka_mock_cluster_new):
    function.restype = c_void_p
LIBRARY.rd_kafka_mock_cluster_bootstraps.restype = c_char_p


class MockKafka:
    """A partition keeps its last 5 MB."""

    def __init__(self, brokers=3):
        self.brokers, self.partitions = range(1, brokers + 1), {}
        settings = c_void_p(LIBRARY.rd_kafka_conf_new())
        LIBRARY.rd_kafka_conf_set(settings, b"log_level", b"0", None, c_size_t(0))
        self.handle = c_void_p(LIBRARY.rd_kafka_new(0, settings, None, c_size_t(0)))
        self.cluster = c_void_p(LIBRARY.rd_kafka_mock_cluster_new(self.handle, brokers))
        self.hosts = LIBRARY.rd_kafka_mock_cluster_bootstraps(self.cluster).decode()

    def create(self, topic, partitions=4):
        self.partitions[topic] = partitions
        assert LIBRARY.rd_kafka_mock_topic_create(self.cluster, topic.encode(), partitions, len(self.brokers)) == 0

    def fail_produce(self, *codes):
        """The next Produce requests get these errors, one each."""
        errors = (c_int * len(codes))(*codes)
        LIBRARY.rd_kafka_mock_push_request_errors_array(self.cluster, PRODUCE, c_size_t(len(codes)), errors)

    def end_faults(self, topic):
        LIBRARY.rd_kafka_mock_clear_request_errors(self.cluster, PRODUCE)
        self.set_topic_error(topic, 0)

    def set_topic_error(self, topic, code):
        LIBRARY.rd_kafka_mock_topic_set_error(self.cluster, topic.encode(), code)

    def set_leader(self, topic, partition, broker):
        assert LIBRARY.rd_kafka_mock_partition_set_leader(self.cluster, topic.encode(), partition, broker) == 0

    def set_delay(self, milliseconds):
        for broker in self.brokers:
            assert LIBRARY.rd_kafka_mock_broker_set_rtt(self.cluster, broker, milliseconds) == 0

    def stop(self):
        """Closes all connections and refuses new ones. The records stay."""
        for broker in self.brokers:
            assert LIBRARY.rd_kafka_mock_broker_set_down(self.cluster, broker) == 0

    def start(self):
        for broker in self.brokers:
            assert LIBRARY.rd_kafka_mock_broker_set_up(self.cluster, broker) == 0

    def records(self, topic):
        """All so far, by partition and offset."""
        consumer = KafkaConsumer(bootstrap_servers=self.hosts.split(","), api_version=(2, 0), fetch_max_wait_ms=20)
        try:
            partitions = [TopicPartition(topic, number) for number in range(self.partitions[topic])]
            consumer.assign(partitions)
            ends, found = consumer.end_offsets(partitions), []
            for partition in partitions:
                consumer.seek(partition, 0)

            def has_all():
                # The mock returns one batch for each fetch, so a pause between polls would add up.
                while len(found) < sum(ends.values()) and (polled := consumer.poll(100, 100_000)):
                    found.extend(record for records in polled.values() for record in records)
                return len(found) >= sum(ends.values())

            wait_for(has_all, what=lambda: f"{ends}, have {len(found)} records")
            return sorted(found, key=lambda record: (record.partition, record.offset))
        finally:
            consumer.close()

    def close(self):
        LIBRARY.rd_kafka_mock_cluster_destroy(self.cluster)
        LIBRARY.rd_kafka_destroy(self.handle)
