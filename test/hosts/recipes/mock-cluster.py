"""Runs librdkafka's mock cluster with one broker on loopback, until stdin closes.

Prints the broker's address. Each input line then calls an rd_kafka_mock_* function, and is answered with an empty
line: ["topic_create", "orders", 4, 1]
"""
import ctypes
import json
import sys

extension = "dylib" if sys.platform == "darwin" else "so"
library = ctypes.CDLL(f"{sys.prefix}/lib/librdkafka.{extension}")
library.rd_kafka_new.restype = ctypes.c_void_p
library.rd_kafka_mock_cluster_new.restype = ctypes.c_void_p
library.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p

client = ctypes.c_void_p(library.rd_kafka_new(0, None, ctypes.create_string_buffer(512), 512))
cluster = ctypes.c_void_p(library.rd_kafka_mock_cluster_new(client, 1))
print(library.rd_kafka_mock_cluster_bootstraps(cluster).decode(), flush=True)

for line in sys.stdin:
    name, *values = json.loads(line)
    arguments = [value.encode() if isinstance(value, str) else value for value in values]
    getattr(library, f"rd_kafka_mock_{name}")(cluster, *arguments)
    print(flush=True)
