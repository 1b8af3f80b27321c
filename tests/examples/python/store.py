"""The client that the examples share."""
import os

import etcd3gw

host, port = os.environ.get("STORE", "127.0.0.1:9121").rsplit(":", 1)
client = etcd3gw.client(host=host, port=int(port))
