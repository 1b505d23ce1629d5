"""The frozen helper with which the pytest plugin stops what a test has left running."""

from kvorum.client import Client
from kvorum.testing.redirect import stop_recipes


def test_the_stopped_recipes_are_returned():
    with Client("http://127.0.0.1:1") as client:
        mirror = client.mirror("app/").start(wait_s=0)
        assert stop_recipes([client._executor]) == [mirror]
        assert stop_recipes([client._executor]) == []
