"""Use a node through the client of `openapi-generator generate -g python`."""

import sys

import openapi_client as api

url, name = sys.argv[1:]
client = api.ApiClient(api.Configuration(host=url))
keys = api.KeysApi(client)
locks = api.LocksApi(client)
prefix = f"{name}/"
colour = f"{prefix}colour"

written = keys.put_key(colour, api.PutBody(value={"name": "green"}))
assert keys.get_key(colour).value == {"name": "green"}

unchanged = api.Compare(key=colour, target="modRevision", value=written.revision)
put = api.Operation(put=api.PutOperation(key=f"{prefix}sizes/small", value=1))
assert keys.txn(api.TxnBody(compare=[unchanged], then=[put])).succeeded

assert [item.value for item in keys.list_keys(prefix=prefix).items] == [{"name": "green"}, 1]
level = keys.list_keys(prefix=prefix, delimiter="/")
assert [item.key for item in level.items] == [colour]
assert [folder.prefix for folder in level.folders] == [f"{prefix}sizes/"]
assert keys.list_keys(prefix=prefix, count_only=True).count == 2

lock = locks.acquire_lock(name, api.LockBody(ttl_seconds=60))
assert locks.find_lock(name).holder.token == lock.token
assert locks.release_lock(name, lock.lease).released
assert locks.find_lock(name).holder is None
print("done")
