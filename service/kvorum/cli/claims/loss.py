"""Why a lock or a leadership is lost, in words."""

from kvorum.client.sync.connections import Lost


def reason_of(lost: Lost) -> str:
    if lost.refusal is None:
        return "its lease ended, or could not be renewed in time"
    return f"its lease was not renewed: {lost.refusal}"
