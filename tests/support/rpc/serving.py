"""Serves and calls a test double of the payment service."""

from tests.support.rpc.payment_double import PaymentDouble
from utils.pb import payment_pb2, payment_pb2_grpc
from utils.rpc.server import RpcServer
from utils.rpc.transport import Credentials

Get = payment_pb2.GetPaymentRequest


async def serve(
    double: PaymentDouble, address: str = "127.0.0.1:0", credentials: Credentials | None = None
) -> RpcServer:
    server = RpcServer(address, node_id="payment-service", credentials=credentials)
    payment_pb2_grpc.add_PaymentServiceServicer_to_server(double, server)
    await server.start()
    return server


def stub_of(channel: object) -> payment_pb2_grpc.PaymentServiceStub:
    return payment_pb2_grpc.PaymentServiceStub(channel)
