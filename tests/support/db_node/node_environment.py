"""The variables that a node needs."""

NODE = {"NODE_ID": "node_1", "PORT": "15071", "RAFT_PEERS": "node_1=127.0.0.1:15071", "DATA_DIR": "/data"}
