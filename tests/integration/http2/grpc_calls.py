"""Calls the test service with grpcio's client."""

import grpc


def unary(channel: grpc.aio.Channel, name: str) -> grpc.aio.UnaryUnaryMultiCallable[bytes, bytes]:
    return channel.unary_unary(f"/test/{name}")


def stream(
    channel: grpc.aio.Channel, name: str
) -> grpc.aio.StreamStreamMultiCallable[bytes, bytes]:
    return channel.stream_stream(f"/test/{name}")
