"""``/auth/…`` in the document."""

from collections.abc import Iterable, Mapping

from msgspec import Struct

from kvorum.errors import Unauthenticated, UserChangeRefused
from kvorum.mvcc.auth import AuthReason as Reason
from kvorum.rest.http.problems import KINDS
from kvorum.rest.openapi.building_blocks import (
    CHALLENGE,
    COMMON,
    LEADER,
    JsonObject,
    Refusal,
    json_answer,
    json_body,
    operation,
)
from kvorum.rest.openapi.parameters import SELECTORS
from kvorum.rest.openapi.refusals import UNAVAILABLE, UNFINISHED, of_body
from kvorum.rest.users.schemas import (
    DoneAnswer,
    EndedAnswer,
    LoginAnswer,
    LoginBody,
    MeAnswer,
    ModeAnswer,
    ModeBody,
    NewTokenAnswer,
    PasswordBody,
    PermissionBody,
    RoleAnswer,
    RolesAnswer,
    RotateBody,
    TokenBody,
    TokensAnswer,
    UserAnswer,
    UserBody,
    UsersAnswer,
)


def _named(name: str, place: str, description: str, example: str) -> JsonObject:
    schema = {"type": "string"} | ({"minLength": 1} if place == "path" else {})
    parameter = {"name": name, "in": place, "description": description, "schema": schema}
    return parameter | ({"required": True, "example": example} if place == "path" else {})


USER_PARAMETERS: JsonObject = {
    "UserInPath": _named("name", "path", "Name of the user, percent-encoded.", "ann"),
    "RoleInPath": _named("name", "path", "Name of the role, percent-encoded.", "jobs"),
    "RoleOfUser": _named("role", "path", "Name of the role, percent-encoded.", "jobs"),
    "TokenInPath": _named("id", "path", "Id of the token.", "9f86d081884c7d65"),
    "UserOfTokens": _named("user", "query", "Only tokens of this user.", "ann"),
    "AllTokens": {
        "name": "all",
        "in": "query",
        "description": "Say so if everybody has to sign in again.",
        "schema": {"type": "boolean", "default": False},
    },
}

SECURITY_SCHEMES: JsonObject = {
    "token": {"type": "http", "scheme": "bearer", "description": "A token of `/auth/…`."},
    "password": {"type": "http", "scheme": "basic", "description": "A user and the password."},
}

_ID, _TOKEN = "9f86d081884c7d65", "kvt_9f86d081884c7d65_2a_60303ae2…"
_USER = {"name": "ann", "roles": ["jobs"], "hasPassword": True}
_JOBS = {"access": "both", "prefix": "jobs/"}
_ROLE = {"name": "jobs", "permissions": [_JOBS], "isFixed": False}
_COOKIE = {"Set-Cookie": "LoginCookie"}
_BODY = of_body("a password has 12 characters at least")
_COUNTS = "It counts on every node once it is answered."
_TOLD_ONCE = (
    f"{_COUNTS} The secret is told only once: a request that was carried out already is answered "
    "with 409 when it is sent again under its `Idempotency-Key`, and changes nothing."
)


def user_paths() -> JsonObject:
    """The path items in the order they are shown."""
    return _signing_in() | _users() | _roles() | _tokens()


def _signing_in() -> JsonObject:
    wrong = Refusal(
        KINDS[Unauthenticated], "Not signed in.", Reason.AUTH_FAILED.value, headers=CHALLENGE
    )
    me = LEADER | {"mode": "on", "user": "ann", "roles": ["jobs"], "permissions": [_JOBS]}
    visitor = {
        "address": "10.0.0.7",
        "reason": "it sends no credentials",
        "requests": 3,
        "lastSeenSeconds": 12.5,
    }
    mode = LEADER | {"mode": "optional", "users": 3, "hasOpenPeers": False, "visitors": [visitor]}
    return {
        "/auth/login": {
            "post": operation(
                "users",
                "login",
                "Sign in with a password",
                "The token ends some time after its last use (TOKEN_TTL_S), by `/auth/logout`, or "
                "with the password. Web pages ask for a cookie instead.",
                {
                    "200": json_answer(
                        LoginAnswer,
                        "Signed in.",
                        {"user": "ann", "id": _ID, "token": _TOKEN},
                        _COOKIE,
                    )
                },
                refusals=(*_BODY, wrong, _refused(Reason.NOT_ENABLED), *UNFINISHED),
                path="/auth/login",
                body=json_body(LoginBody, {"user": "ann"} | _password()),
            )
        },
        "/auth/logout": {
            "post": _change("logout", "End the token that this request came with", headers=_COOKIE)
        },
        "/auth/me": {"get": _view("whoAmI", "Who am I, and what may I do?", MeAnswer, me)},
        "/auth/me/password": {
            "put": _change("setOwnPassword", "Change one's own password", PasswordBody, _password())
        },
        "/auth/mode": {
            "get": _view("usersMode", "Whether users count, and for whom", ModeAnswer, mode),
            "put": _change(
                "setUsersMode",
                "Switch users on or off",
                ModeBody,
                {"mode": "on", "password": "correct horse battery"},
            ),
        },
    }


def _users() -> JsonObject:
    user, one = ("UserInPath",), COMMON | _USER
    body = _password() | {"roles": ["jobs"]}
    role = ("UserInPath", "RoleOfUser")
    return {
        "/auth/users": {
            "get": _view("listUsers", "All users", UsersAnswer, COMMON | {"users": [_USER]})
        },
        "/auth/users/{name}": {
            "get": _view("findUser", "One user", UserAnswer, one, user),
            "put": _change(
                "addUser",
                "Add a user",
                UserBody,
                body,
                parameters=user,
                answer=(UserAnswer, one, "201"),
            ),
            "patch": _change(
                "setPassword",
                "Give a user a new password",
                PasswordBody,
                _password(),
                parameters=user,
            ),
            "delete": _change("deleteUser", "Delete a user, with all tokens", parameters=user),
        },
        "/auth/users/{name}/roles/{role}": {
            "put": _change("grantRole", "Give a user a role", parameters=role),
            "delete": _change("revokeRole", "Take a role from a user", parameters=role),
        },
    }


def _roles() -> JsonObject:
    role, one = ("RoleInPath",), COMMON | _ROLE
    answer = RoleAnswer, one, "200"
    return {
        "/auth/roles": {
            "get": _view("listRoles", "All roles", RolesAnswer, COMMON | {"roles": [_ROLE]})
        },
        "/auth/roles/{name}": {
            "get": _view("findRole", "One role", RoleAnswer, one, role),
            "put": _change(
                "addRole", "Add a role", parameters=role, answer=(RoleAnswer, one, "201")
            ),
            "delete": _change("deleteRole", "Delete a role: nobody has it then", parameters=role),
        },
        "/auth/roles/{name}/permissions": {
            "post": _change(
                "grantPermission",
                "Allow a role something",
                PermissionBody,
                _JOBS,
                parameters=role,
                answer=answer,
            ),
            "delete": _change(
                "revokePermission",
                "Take a permission from a role",
                parameters=(*role, *SELECTORS),
                answer=answer,
            ),
        },
    }


def _tokens() -> JsonObject:
    new = COMMON | {"id": _ID, "token": _TOKEN}
    ended = EndedAnswer, COMMON | {"ended": 1}, "200"
    token = {"id": _ID, "user": "ann", "name": "nightly", "isLogin": False, "ageSeconds": 60}
    return {
        "/auth/tokens": {
            "get": _view(
                "listTokens",
                "Tokens, without their secrets",
                TokensAnswer,
                COMMON | {"tokens": [token | {"endsInSeconds": 7775940}]},
                ("UserOfTokens",),
            ),
            "post": _change(
                "createToken",
                "Make a token for a program",
                TokenBody,
                {"name": "nightly", "user": "ann"},
                answer=(NewTokenAnswer, new, "201"),
                description=_TOLD_ONCE,
            ),
            "delete": _change(
                "revokeTokens",
                "End many tokens",
                parameters=("UserOfTokens", "AllTokens"),
                answer=ended,
            ),
        },
        "/auth/tokens/{id}": {
            "delete": _change(
                "revokeToken", "End a token", parameters=("TokenInPath",), answer=ended
            )
        },
        "/auth/tokens/{id}/rotate": {
            "post": _change(
                "rotateToken",
                "Give a token a new secret",
                RotateBody,
                {"overlapSeconds": 86400},
                parameters=("TokenInPath",),
                answer=(NewTokenAnswer, new, "200"),
                description=_TOLD_ONCE,
            )
        },
    }


def _password() -> JsonObject:
    return {"password": "correct horse battery"}


def _refused(reason: Reason) -> Refusal:
    return Refusal(KINDS[UserChangeRefused], "`detail` says why.", reason.value)


def _view(
    name: str,
    summary: str,
    schema: type[Struct],
    example: JsonObject,
    parameters: Iterable[str] = (),
) -> JsonObject:
    return operation(
        "users",
        name,
        summary,
        "Shows every change that was acknowledged before. Only root is told of others.",
        {"200": json_answer(schema, "As it is.", example)},
        refusals=(_refused(Reason.USER_NOT_FOUND), *UNAVAILABLE),
        path="/auth/users/ann",
        parameters=parameters,
    )


def _change(
    name: str,
    summary: str,
    schema: type[Struct] | None = None,
    example: JsonObject | None = None,
    *,
    parameters: Iterable[str] = (),
    answer: tuple[type[Struct], JsonObject, str] = (DoneAnswer, COMMON, "200"),
    headers: Mapping[str, str] = {},
    description: str = _COUNTS,
) -> JsonObject:
    """``schema`` and ``example`` are of the body; ``answer`` has its status last."""
    return operation(
        "users",
        name,
        summary,
        description,
        {answer[2]: json_answer(answer[0], "Done.", answer[1], headers)},
        refusals=(*_BODY, _refused(Reason.USER_NOT_FOUND), *UNFINISHED),
        path="/auth/users/ann",
        parameters=(*parameters, "IdempotencyKey"),
        body=None if schema is None else json_body(schema, example or {}),
    )
