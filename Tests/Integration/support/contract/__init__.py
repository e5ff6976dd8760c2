"""For each sink type, a destination that can be made to fail in the ways that the contract names."""

from .files import Archive, DiskLog, File
from .servers import MQTT, InfluxDB, Kafka, RedisLists, ValkeyLists, Webhook
from .sql import MySQL, PostgreSQL, RealMySQL

SUBJECTS = [Webhook, PostgreSQL, MySQL, RedisLists, InfluxDB, Kafka, MQTT, File, DiskLog, Archive]
# Other servers of the same types, which `make soak` installs.
SOAK_SUBJECTS = [RealMySQL, ValkeyLists]
