"""Use a node through the client of `openapi-python-client generate`."""

import sys

from kvorum_client import Client, models
from kvorum_client.api.keys import get_key, list_keys, put_key, txn
from kvorum_client.api.locks import acquire_lock, find_lock, release_lock

url, name = sys.argv[1:]
client = Client(url, raise_on_unexpected_status=True)
prefix = f"{name}/"
colour = f"{prefix}colour"

written = put_key.sync(colour, client=client, body=models.PutBody(value={"name": "green"}))
assert get_key.sync(colour, client=client).value == {"name": "green"}

target = models.CompareTarget.MODREVISION
unchanged = models.Compare(key=colour, target=target, value=written.revision)
put = models.Operation(put=models.PutOperation(key=f"{prefix}sizes/small", value=1))
assert txn.sync(client=client, body=models.TxnBody(compare=[unchanged], then=[put])).succeeded

listed = list_keys.sync(client=client, prefix=prefix)
assert [item.value for item in listed.items] == [{"name": "green"}, 1]
level = list_keys.sync(client=client, prefix=prefix, delimiter="/")
assert [item.key for item in level.items] == [colour]
assert [folder.prefix for folder in level.folders] == [f"{prefix}sizes/"]
assert list_keys.sync(client=client, prefix=prefix, count_only=True).count == 2

lock = acquire_lock.sync(name, client=client, body=models.LockBody(ttl_seconds=60))
assert find_lock.sync(name, client=client).holder.token == lock.token
assert release_lock.sync(name, client=client, lease=lock.lease).released
assert find_lock.sync(name, client=client).holder is None
print("done")
