/** The applications that follow the open folder: a summary, their problems, and a list of their instances. */

import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { CloseRow, Dialog } from "../dialog.tsx";
import { count, folderName, plural, visible, visibleValue } from "../format.ts";
import { Problem } from "../problem.tsx";
import { below, may, mayWriteBelow } from "../session.ts";
import { isLive } from "../status.ts";
import { Revert } from "./bulk.tsx";
import { remarkLines, Warnings } from "./check_notes.tsx";
import { FolderHistory } from "./folder_history.tsx";
import { Reasons, SilentMembers, Standing } from "./mirror_notes.tsx";
import { anyOf, folderMirrors, type Group, idOf, type Instance, isRejecting, isTroubled, type Reading, type RejectedKey, stateOf, useMirrors } from "./mirrors.ts";

const SUMMARY_GROUPS = 3;
const TROUBLED_GROUPS = 10;
const SHOWN_FIRST = 20;
const SHOWN_MORE = 200;

/** Keep reading the mirrors of the open folder, if the user may read it. */
export function useFolderMirrors(prefix: string): Reading {
  const reading = useMirrors(may("read", below(prefix)) ? { prefix, brief: true } : null);
  useEffect(() => void (folderMirrors.value = reading.mirrors), [reading.mirrors]);
  useEffect(() => () => void (folderMirrors.value = undefined), []);
  return reading;
}

/** Name a group's prefix, unless it is the open folder. */
function Place({ group, prefix }: { group: Group; prefix: string }) {
  return group.prefix === prefix ? null : <span class="muted"> Follows <bdi class="mono">{folderName(group.prefix)}</bdi></span>;
}

function Absent({ names }: { names: string[] }) {
  return names.length ? <p>No instance of <bdi>{anyOf(names)}</bdi> is connected, so changes are not checked.</p> : null;
}

const rankOf = ({ state, sinceMs }: Instance): number => (sinceMs ? 0 : state === "inForce" ? 2 : 1);

function InstanceTable({ instances }: { instances: Instance[] }) {
  const shown = useSignal(SHOWN_FIRST);
  const hidden = instances.length - shown.value;
  const sorted = instances.toSorted((a, b) => rankOf(a) - rankOf(b) || a.host.localeCompare(b.host, "en", { numeric: true }) || a.pid - b.pid);
  return (
    <div>
      <table class="instances">
        <thead>
          <tr>
            <th scope="col">Host</th>
            <th scope="col">Revision</th>
            <th scope="col">State</th>
          </tr>
        </thead>
        <tbody>
          {sorted.slice(0, shown.value).map((instance, index) => (
            <tr key={index}>
              <td>
                <bdi>{visible(instance.host)}</bdi>{" "}
                <small class="muted">
                  <bdi>{[visible(instance.file), `process ${instance.pid}`, instance.user && `user ${visible(instance.user)}`].filter(Boolean).join(", ")}</bdi>
                </small>
              </td>
              <td>{instance.revision || "–"}</td>
              <td class={instance.sinceMs ? "problem" : undefined}>
                <bdi>{visibleValue(stateOf(instance))}</bdi>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {hidden > 0 && (
        <button type="button" class="link" onClick={() => (shown.value += SHOWN_MORE)}>
          Show {count(Math.min(hidden, SHOWN_MORE))} more
        </button>
      )}
    </div>
  );
}

const troubledFirst = (groups: Group[]): Group[] => groups.toSorted((a, b) => Number(isTroubled(b)) - Number(isTroubled(a)));

function InstancesDialog({ prefix, onClose }: { prefix: string; onClose: () => void }) {
  const { mirrors, problem = "" } = useMirrors({ prefix });
  const filter = useSignal("");
  const matches = (...texts: string[]): boolean => texts.some((text) => text.toLowerCase().includes(filter.value.trim().toLowerCase()));
  const found = troubledFirst(mirrors?.groups ?? []).flatMap((group) => {
    const isWhole = matches(group.name, group.prefix);
    const instances = group.instances.filter((one) => isWhole || matches(one.host, one.file, one.user, stateOf(one)));
    return isWhole || instances.length ? [{ group, instances }] : [];
  });
  return (
    <Dialog title={`Instances that follow ${folderName(prefix)}`} isWide onClose={onClose}>
      <input aria-label="Filter instances" placeholder="Filter by application, host, file or state" onInput={(event) => (filter.value = event.currentTarget.value)} />
      <Problem text={problem} />
      {!problem && !found.length && <p role="status">{mirrors ? "No instances found." : "Loading…"}</p>}
      <Absent names={mirrors?.absent ?? []} />
      <SilentMembers names={mirrors?.silentMembers ?? []} />
      {found.map(({ group, instances }) => (
        <section key={idOf(group)} class="lines">
          <h3>
            <Standing group={group} />
            <Place group={group} prefix={prefix} />
          </h3>
          {remarkLines(group.problems)}
          <Warnings warnings={group.warnings} />
          {instances.length > 0 && <InstanceTable instances={instances} />}
        </section>
      ))}
      <CloseRow isPinned onClose={onClose} />
    </Dialog>
  );
}

export function MirrorSummary({ prefix, reading: { mirrors, problem } }: { prefix: string; reading: Reading }) {
  const opened = useSignal<string | null>(null);
  const groups = troubledFirst(mirrors?.groups ?? []);
  const more = groups.length - SUMMARY_GROUPS;
  return (
    <>
      {problem && <p class="followers muted">{problem}</p>}
      {mirrors && groups.length + mirrors.absent.length > 0 && (
        <div class="followers">
          <div>
            <Absent names={mirrors.absent} />
            {groups.slice(0, SUMMARY_GROUPS).map((group, index) => (
              <p key={index}>
                <Standing group={group} />
                <Place group={group} prefix={prefix} />
              </p>
            ))}
            {more > 0 && <p class="muted">and {plural(more, "more application", "more applications")}</p>}
            <SilentMembers names={mirrors.silentMembers} />
          </div>
          <button type="button" class="link" onClick={() => (opened.value = prefix)}>
            Instances…
          </button>
        </div>
      )}
      {opened.value === prefix && <InstancesDialog prefix={prefix} onClose={() => (opened.value = null)} />}
    </>
  );
}

/** Report the applications that are stuck or stale. A rejected key is offered with the change that has caused it. */
export function MirrorProblems({ prefix, reading }: { prefix: string; reading: Reading }) {
  const reverted = useSignal(0);
  const searched = useSignal<string | null>(null);
  const groups = reading.mirrors?.groups.filter(isTroubled) ?? [];
  const remedy = (group: Group, { changeset, validRevision }: RejectedKey) =>
    changeset && !validRevision ? (
      mayWriteBelow(group.prefix) && (
        <button type="button" class="link" disabled={!isLive.value} onClick={() => (reverted.value = changeset)}>
          Revert {changeset}…
        </button>
      )
    ) : (
      <button type="button" class="link" onClick={() => (searched.value = group.prefix)}>
        Find the change…
      </button>
    );
  return (
    <>
      {groups.length > 0 && (
        <div class="notices" role="group" aria-label="Problems of applications" tabIndex={0}>
          {groups.slice(0, TROUBLED_GROUPS).map((group, index) => (
            <div key={index} class={`note lines ${isRejecting(group) ? "failed" : ""}`} role="status">
              <p>
                <Standing group={group} />
                <Place group={group} prefix={prefix} />
              </p>
              <Reasons group={group} action={(problem) => remedy(group, problem)} />
            </div>
          ))}
          {groups.length > TROUBLED_GROUPS && <p class="note">{count(groups.length - TROUBLED_GROUPS)} more are listed under Instances.</p>}
        </div>
      )}
      {searched.value !== null && <FolderHistory prefix={searched.value} onClose={() => (searched.value = null)} />}
      {reverted.value > 0 && <Revert changeset={reverted.value} onClose={() => (reverted.value = 0)} />}
    </>
  );
}
