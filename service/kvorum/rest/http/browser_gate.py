"""Where requests of browsers are let in or refused, before any route."""

from kvorum.errors import InvalidRequest
from kvorum.node.authenticator import Guard
from kvorum.rest.http.answer import Answer
from kvorum.rest.http.asgi import HTTPScope, Message, Send
from kvorum.rest.http.browser_rules import BrowserRules, cors_headers, preflight
from kvorum.rest.http.callers import context_of
from kvorum.rest.http.problems import problem_of


def at_browser_gate(
    scope: HTTPScope, send: Send, rules: BrowserRules, guard: Guard
) -> tuple[Answer | None, Send]:
    """An answer if the request goes no further, and how to send whatever is answered."""
    try:
        rules.check(scope)
    except InvalidRequest as error:
        return problem_of(error, context_of(scope, guard)), send
    if not rules.origins:
        return None, send
    origin = next((value for name, value in scope["headers"] if name == b"origin"), b"")
    if not rules.allows(origin):
        return None, send
    return preflight(scope), _readable(send, origin)


def _readable(send: Send, origin: bytes) -> Send:
    async def send_with_headers(message: Message) -> None:
        if message["type"] == "http.response.start":
            message["headers"] = [*message["headers"], *cors_headers(origin)]
        await send(message)

    return send_with_headers
