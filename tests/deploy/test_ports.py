"""Compose publishes each service only on loopback, on the port that the course's clients expect."""

from deploy.compose_file import read_compose, with_defaults


def test_each_service_is_published_on_its_usual_port() -> None:
    services = read_compose()["services"]
    published = {name: with_defaults(*service["ports"]) for name, service in services.items() if "ports" in service}
    assert published == {
        "frontend": "127.0.0.1:8080:80",
        "orchestrator": "127.0.0.1:8081:5000",
        "fraud_detection": "127.0.0.1:50051:50051",
        "transaction_verification": "127.0.0.1:50052:50052",
        "suggestions": "127.0.0.1:50053:50053",
        **{f"order_executor_{number}": f"127.0.0.1:{50060 + number}:50051" for number in (1, 2, 3)},
        **{f"db-node{number}": f"127.0.0.1:{50065 + number}:50052" for number in (1, 2, 3)},
        **{f"order_queue_{number}": f"127.0.0.1:{50070 + number}:50054" for number in (1, 2, 3)},
    }
