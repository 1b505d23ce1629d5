"""What the guard tells the audit log: who signed in, and who was refused."""

from msgspec.structs import replace

from kvorum.node.asked import ADDRESS, Asked
from kvorum.node.audit.telling import Audit, ending, range_text, with_change
from kvorum.node.rights import Rights
from kvorum.node.users.sign_in import Claimed
from kvorum.security import NAME_CHARACTERS_MAX
from kvorum.telemetry.audit import Event, Kind


class GuardTelling:
    """Without an ``audit`` nothing is told."""

    def __init__(self, audit: Audit | None) -> None:
        self._audit = audit

    def stranger(self, who: Claimed, address: str, error: Exception) -> None:
        """A request came without valid credentials."""
        self._tell(Kind.REFUSALS, "signIn", who, address, error)

    def login(self, user: str, address: str, token: str, error: BaseException | None) -> None:
        """A password was sent; ``token`` is the id of the one that it was to give, if any.

        One that was certainly not made is not named.
        """
        is_made = token and ending(error)[0] != "refused"
        via = f"token {token}" if is_made else "password"
        who = Claimed(user[:NAME_CHARACTERS_MAX], via)
        self._tell(Kind.LOGINS, "login", who, address, error)

    def refused(self, rights: Rights, reason: str, asked: Asked) -> None:
        """A user lacks a right."""
        address = ADDRESS.get()
        if self._audit is None or (address is None and self._is_followed(asked)):
            return
        event = Event(
            kind=Kind.REFUSALS,
            operation="ask",
            asked=asked.operation,
            user=rights.user,
            via=rights.via,
            address=address or "",
            subject=asked.subject,
            keys=() if asked.keys is None else (range_text(asked.keys),),
            status="refused",
            reason=reason,
            trace_id=self._audit.trace_id(),
        )
        if asked.change is not None:
            changed = with_change(event, asked.change)
            event = replace(changed, operation="ask", asked=changed.operation)
        self._audit.tell(event)

    def _is_followed(self, asked: Asked) -> bool:
        """Whether the outcome of a request that waits is told anyway."""
        assert self._audit is not None
        return self._audit.has_reads or asked.operation != "read"

    def _tell(
        self,
        kind: Kind,
        operation: str,
        who: Claimed,
        address: str,
        error: BaseException | None,
    ) -> None:
        if self._audit is None:
            return
        status, reason = ending(error)
        self._audit.tell(
            Event(
                kind=kind,
                operation=operation,
                user=who.user,
                via=who.via,
                address=address,
                status=status,
                reason=reason,
                trace_id=self._audit.trace_id(),
            )
        )
