"""Black-box access to the gRPC API: protos compiled at import time, and an authenticated channel
like the one that a client in any language would open."""

import atexit
import queue
import shutil
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path

import grpc

from conftest import DEADLINE_S

ROOT = Path(__file__).resolve().parents[2]


def _compile():
    out = tempfile.mkdtemp(prefix="alluxd-protos-")
    atexit.register(shutil.rmtree, out, True)
    protos = [str(path.relative_to(ROOT / "proto"))
              for folder in ("alluxio", "alluxd")
              for path in sorted((ROOT / "proto" / folder).glob("*.proto"))]
    subprocess.run(["protoc", "-I", ".", f"--python_out={out}", *protos], check=True,
                   cwd=ROOT / "proto")
    sys.path.insert(0, out)


_compile()

from alluxd import posix_pb2  # noqa: E402
from alluxio import (block_master_pb2, block_worker_pb2, common_pb2,  # noqa: E402
                     file_system_master_pb2, job_master_pb2, journal_master_pb2,
                     meta_master_pb2, metric_master_pb2, sasl_server_pb2, version_pb2)

_FILES = {
    "FileSystemMasterClientService": file_system_master_pb2,
    "FileSystemMasterWorkerService": file_system_master_pb2,
    "FileSystemMasterJobService": file_system_master_pb2,
    "BlockMasterClientService": block_master_pb2,
    "BlockMasterWorkerService": block_master_pb2,
    "BlockWorker": block_worker_pb2,
    "MetaMasterClientService": meta_master_pb2,
    "MetaMasterConfigurationService": meta_master_pb2,
    "MetricsMasterClientService": metric_master_pb2,
    "JobMasterClientService": job_master_pb2,
    "JournalMasterClientService": journal_master_pb2,
    "ServiceVersionClientService": version_pb2,
    "PosixService": posix_pb2,
}


class Channel:
    """One logical channel: a connection, authenticated as `user` unless that is None."""

    def __init__(self, address, user="root", impersonate=""):
        self.channel = grpc.insecure_channel(
            address, options=[("grpc.max_receive_message_length", 100 << 20),
                              ("grpc.use_local_subchannel_pool", 1)])
        self.metadata = []
        self._requests = queue.Queue()
        self._answers = None
        if user is not None:
            self._authenticate(user, impersonate)

    def _authenticate(self, user, impersonate):
        channel_id = str(uuid.uuid4())
        call = self.channel.stream_stream(
            "/alluxio.grpc.sasl.SaslAuthenticationService/authenticate",
            request_serializer=sasl_server_pb2.SaslMessage.SerializeToString,
            response_deserializer=sasl_server_pb2.SaslMessage.FromString)
        self._answers = call(iter(self._requests.get, None))
        self._requests.put(sasl_server_pb2.SaslMessage(
            messageType=sasl_server_pb2.CHALLENGE, clientId=channel_id,
            message=f"{impersonate}\0{user}\0noPassword".encode(),
            authenticationScheme=sasl_server_pb2.SIMPLE, channelRef="e2e"))
        answer = next(self._answers)
        assert answer.messageType == sasl_server_pb2.SUCCESS
        assert not answer.HasField("message")
        self.metadata = [("channel-id", channel_id)]

    def _method(self, service, name):
        descriptor = _FILES[service].DESCRIPTOR.services_by_name[service]
        method = descriptor.methods_by_name[name]
        return f"/{descriptor.full_name}/{name}", method

    @staticmethod
    def _class(descriptor):
        # This is how protobuf 4 exposes the generated class of a descriptor.
        return descriptor._concrete_class

    def call(self, service, name, request=None, timeout=DEADLINE_S, **fields):
        """Make a unary call and return the reply. Raise grpc.RpcError with the server's status."""
        path, method = self._method(service, name)
        if request is None:
            request = self._class(method.input_type)(**fields)
        stub = self.channel.unary_unary(
            path, request_serializer=lambda message: message.SerializeToString(),
            response_deserializer=self._class(method.output_type).FromString)
        return stub(request, timeout=timeout, metadata=self.metadata)

    def call_future(self, service, name, timeout=DEADLINE_S, **fields):
        path, method = self._method(service, name)
        stub = self.channel.unary_unary(
            path, request_serializer=lambda message: message.SerializeToString(),
            response_deserializer=self._class(method.output_type).FromString)
        return stub.future(self._class(method.input_type)(**fields), timeout=timeout,
                           metadata=self.metadata)

    def stream(self, service, name, timeout=DEADLINE_S, **fields):
        """Make a server-streaming call and return the list of its messages."""
        path, method = self._method(service, name)
        stub = self.channel.unary_stream(
            path, request_serializer=lambda message: message.SerializeToString(),
            response_deserializer=self._class(method.output_type).FromString)
        return list(stub(self._class(method.input_type)(**fields), timeout=timeout,
                         metadata=self.metadata))

    def bidi(self, service, name, requests, timeout=DEADLINE_S):
        path, method = self._method(service, name)
        stub = self.channel.stream_stream(
            path, request_serializer=lambda message: message.SerializeToString(),
            response_deserializer=self._class(method.output_type).FromString)
        return stub(requests, timeout=timeout, metadata=self.metadata)

    def fs(self, name, **fields):
        return self.call("FileSystemMasterClientService", name, **fields)

    def list(self, path, **options):
        messages = self.stream("FileSystemMasterClientService", "ListStatus", path=path,
                               options=options)
        return [info for message in messages for info in message.fileInfos]

    def status(self, path, **options):
        return self.fs("GetStatus", path=path, options=options).fileInfo

    def close(self):
        self._requests.put(None)
        self.channel.close()
