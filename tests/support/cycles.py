"""Shows that objects are freed by reference counting, without the garbage collector."""

import gc
from contextlib import contextmanager


@contextmanager
def without_collection():
    gc.collect()
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


def count_instances(kind):
    return sum(isinstance(each, kind) for each in gc.get_objects())
