"""The JSON gateway's conversions agree with protobuf's, and reject every other body cleanly."""

import asyncio
import json
from base64 import b64encode, urlsafe_b64encode
from contextlib import suppress

import pytest
from google.protobuf import json_format
from hypothesis import given
from hypothesis import strategies as st

from kvorum.etcd.gateway import requests_in, to_json
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed

NUMBERS = st.integers(-(2**63), 2**63 - 1)
PUTS = st.builds(pb.PutRequest, key=st.binary(), value=st.binary(), lease=NUMBERS)
TRANSACTIONS = st.recursive(
    st.builds(
        pb.TxnRequest, success=st.lists(st.builds(pb.RequestOp, request_put=PUTS), max_size=3)
    ),
    lambda inner: st.builds(
        pb.TxnRequest, failure=st.lists(st.builds(pb.RequestOp, request_txn=inner), max_size=2)
    ),
    max_leaves=4,
)
NAMES = st.sampled_from(
    ["success", "compare", "request_put", "requestTxn", "key", "lease", "target"]
)
ANY_JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(NAMES, inner, max_size=3),
    max_leaves=6,
)


@given(
    st.lists(TRANSACTIONS, min_size=1, max_size=3), st.booleans(), st.sampled_from(["", "\r\n "])
)
def test_requests_are_read_back(requests, has_proto_names, separator):
    texts = (
        json_format.MessageToJson(each, preserving_proto_field_name=has_proto_names)
        for each in requests
    )
    encoded = requests_in(pb.TxnRequest, separator.join(texts).encode())
    assert list(map(pb.TxnRequest.FromString, encoded)) == requests


@pytest.mark.filterwarnings("error")  # protobuf warns if the gateway passes on a + or a /.
@given(st.binary(), st.sampled_from([b64encode, urlsafe_b64encode]), st.booleans())
def test_each_form_of_base64_gives_the_same_key(key, encode, is_padded):
    text = encode(key).decode()
    body = json.dumps({"key": text if is_padded else text.rstrip("=")}).encode()
    assert [pb.PutRequest.FromString(raw).key for raw in requests_in(pb.PutRequest, body)] == [key]


@given(st.binary() | st.dictionaries(NAMES, ANY_JSON).map(lambda body: json.dumps(body).encode()))
def test_any_body_is_a_request_or_a_clean_error(body):
    with suppress(CallFailed):
        for encoded in requests_in(pb.TxnRequest, body):
            assert pb.TxnRequest.FromString(encoded).SerializeToString() == encoded


@given(st.lists(st.tuples(st.binary(), st.integers(0, 3000), NUMBERS), max_size=8))
def test_a_response_of_any_size_equals_protobufs_json(items):
    response = pb.RangeResponse(count=len(items))
    for key, size, lease in items:
        response.kvs.add(key=key, value=b"\xff" * size, lease=lease)
    text = asyncio.run(to_json(pb.RangeResponse, response.SerializeToString()))
    assert json.loads(text) == json_format.MessageToDict(response, preserving_proto_field_name=True)
