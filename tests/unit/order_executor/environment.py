"""The variables that an executor needs."""

ENVIRONMENT = {
    "NODE_ID": "order_executor_1",
    "PORT": "15061",
    "RAFT_PEERS": "order_executor_1=127.0.0.1:15061",
    "DATA_DIR": "/data",
    "ORDER_QUEUE": "127.0.0.1:15071,127.0.0.1:15072",
    "DB_NODES": "127.0.0.1:15066",
    "PAYMENT_SERVICE": "127.0.0.1:15080",
}
