"""Runs of the model in ``sharing_model``."""

from typing import Any

import pytest

from tests.integration.client.interruptions.sharing_model import SHARED, Model


@pytest.mark.parametrize(
    "seeds", [range(3), pytest.param(range(3, 60), marks=pytest.mark.long)], ids=("few", "many")
)
@pytest.mark.parametrize("name", SHARED)
def test_no_former_holder_writes(name: str, seeds: range, new_application: Any) -> None:
    models = []
    for seed in seeds:
        model = Model(new_application(), name, seed)
        models.append(model)
        try:
            model.app.run(model.run)
        except BaseException as error:
            error.add_note(f"the seed was {seed}")
            raise
    assert sum(model.applied for model in models) > len(seeds)
    assert sum(model.fenced_off for model in models) > len(seeds)
