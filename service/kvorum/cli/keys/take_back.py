"""Ask for the take-back of a write that an application rejects, and report the result."""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager

from msgspec.structs import replace

from kvorum.cli.errors import NotInForce as SettingsRejected
from kvorum.cli.keys.verdict_texts import by_release, listed, name_of, pinned, problems_of
from kvorum.cli.keys.verdict_wait import VerdictWait, Write, record_of, release_name
from kvorum.cli.output import LISTED_MAX
from kvorum.cli.shell_commands import Invocation
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Exit
from kvorum.client.errors import ClientError, Compacted, OutcomeUnknown, PermissionDenied
from kvorum.schemas.verdicts import Verdict
lazy from kvorum.bulk.deploys.merging import TakeBack
lazy from kvorum.bulk.take_back import RejectedChange, TakeBackResult, find_take_back, take_back

type TakingBack = Callable[[], AbstractContextManager[TakeBack | None]]
"""Opens the context of one attempt, in which a deploy updates its base."""

_DECLINED = {
    "notRejected": "the application no longer rejects its settings",
    "laterDeploy": "a later deploy of its keys has started",
}


class TakenBack(SettingsRejected):
    """The revert of a rejected write has finished, so repeating it would change nothing."""


class TakeBackCommand:
    """The take-back of a command's write. Its result is raised as ``SettingsRejected``."""

    def __init__(
        self,
        wait: VerdictWait,
        write: Write,
        invocation: Invocation,
        taking_back: TakingBack,
    ) -> None:
        self._wait = wait
        self._client = wait.client
        self._write = write
        self._invocation = invocation
        self._taking_back = taking_back

    def wait(self) -> list[Verdict]:
        """Wait for the verdicts, and ask a node for the take-back whenever another one rejects."""
        verdicts: list[Verdict] = []
        ruled_out: set[tuple[str, ...]] = set()  # records whose rejection has another cause
        for verdicts in self._wait.poll(self._write):
            rejections = list(filter(self._write.is_rejected_by, verdicts))
            if self._write.changeset and not ruled_out.issuperset(map(record_of, rejections)):
                self._run(rejections, verdicts)
                ruled_out.update(map(record_of, rejections))
        return verdicts

    def check_repeat(self) -> None:
        """Fail as the first run of a repeated request did, if that was taken back."""
        write = self._write
        try:
            earlier = write.changeset and find_take_back(self._client, write.changeset)
        except PermissionDenied:  # The user could not have taken it back.
            return
        except ClientError as error:
            verdicts = self._wait.verdicts(write)
            if all(each.is_current and each.revision <= write.revision for each in verdicts):
                return  # No application has seen a later write.
            text = f"it is unknown whether the earlier request was taken back: {error}"
            raise SettingsRejected(Exit.UNKNOWN, text, hint="Read its keys to find out.") from error
        if earlier:
            self._run([], [], earlier)  # This finishes an interrupted take-back.

    def _run(self, rejections: list[Verdict], verdicts: list[Verdict], earlier: int = 0) -> None:
        """Return only if the node finds that another write may be the cause."""
        try:
            result = self._take_back(rejections, earlier)
        except (KeyboardInterrupt, ClientError) as error:
            raise self._failure(error, self._describe(rejections, verdicts)) from error
        if result.decision.declined == "otherCause":
            return
        text = self._describe(result.decision.rejections or rejections, verdicts)
        if result.stays:
            hint = f"It was not taken back, because {_why_it_stays(result)}."
            raise SettingsRejected(Exit.REJECTED, text, hint=hint)
        report = _taken_back(result, text)
        # A worker that saw the next write together with the revert could not name that as a cause.
        try:
            self._wait.verdicts(replace(self._write, revision=result.revision))
        except KeyboardInterrupt as interrupt:  # It must not hide that the change is gone.
            report.code = getattr(interrupt, "code", Exit.INTERRUPTED)
        raise report

    def _take_back(self, rejections: list[Verdict], earlier: int) -> TakeBackResult:
        change = RejectedChange(self._write.changeset, self._write.revision, rejections, earlier)
        with graceful_termination(), self._taking_back() as deploy:
            if deploy is None:
                return take_back(self._client, change)
            change = change._replace(base_revision=deploy.base_revision)
            result = take_back(self._client, change)
            deploy.is_declined = result.stays
            return result

    def _failure(self, error: KeyboardInterrupt | ClientError, text: str) -> SettingsRejected:
        revert = pinned(self._invocation, self._client).revert(self._write.changeset)
        advice = f"To undo it: {revert}"
        if isinstance(error, Compacted):  # A revert needs the same history.
            advice = "Write valid values to its keys."
        if isinstance(error, KeyboardInterrupt):
            hint = f"Its take-back was interrupted, so all or a part of it may remain.\n  {advice}"
            code = getattr(error, "code", Exit.INTERRUPTED)
            return SettingsRejected(code, text, hint=hint, kind="interrupted")
        is_unknown = isinstance(error, OutcomeUnknown)
        outcome = "It may not have been" if is_unknown else "It could not be"
        hint = f"{outcome} taken back: {error}\n  {advice}"
        return SettingsRejected(Exit.UNKNOWN if is_unknown else Exit.REJECTED, text, hint=hint)

    def _describe(self, rejections: list[Verdict], verdicts: list[Verdict]) -> str:
        """Word some rejections. All ``verdicts`` show which releases have several types."""
        names = {
            record_of(verdict): name_of(verdict, release)
            for release in by_release(verdicts)
            for verdict in release
        }
        texts = []
        for verdict in rejections:
            name = names.get(record_of(verdict)) or release_name(verdict)
            is_cause = verdict.is_caused_by(self._write.changeset)
            what = "this change" if is_cause else f"the settings below {verdict.prefix}"
            texts.append(f"{name} rejects {what}: {problems_of(verdict)}")
        return "; ".join(texts) or "an application has rejected this change"


def _why_it_stays(result: TakeBackResult) -> str:
    if result.decision.declined:
        return _DECLINED[result.decision.declined]
    if result.done.lease_ended:
        return f"the leases of these keys have ended: {_first_of(result.done.lease_ended)}"
    return "its keys have been written since"


def _taken_back(result: TakeBackResult, text: str) -> TakenBack:
    done = result.done
    if done.lease_ended:
        hint = (
            "It was taken back only in part, because the leases of these keys have ended: "
            f"{_first_of(done.lease_ended)}"
        )
        return TakenBack(Exit.REJECTED, text, hint=hint)
    hint = "It was taken back. To keep it for a later release, add --keep-rejected."
    if result.decision.taken_back_by:
        hint = "It was taken back. To write it again, use another --request-id."
    elif done.kept:
        kept = _first_of([each.key for each in done.kept])
        hint += f"\n  These keys stay, because they have been written since: {kept}"
    return TakenBack(Exit.FAILED, text, hint=hint, kind="taken-back", revert=result.revert)


def _first_of(keys: Sequence[str]) -> str:
    return listed(list(keys[:LISTED_MAX]), len(keys))
