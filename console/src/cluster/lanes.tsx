/**
 * A timeline of each member's role over the last three minutes. A leader change appears as a band
 * that moves to another lane. Members report their history, so it includes the time before the page
 * was opened.
 */

import { duration } from "../format.ts";
import type { Election } from "../raft/story.ts";
import { type MemberStatus, nameOf, type RoleChange, type State } from "../status.ts";
import { silence } from "../texts.ts";

export const WINDOW_MS = 180_000;

export interface Band {
  kind: State | "silent";
  term: number;
  /** Ages of the start (`from`) and the end (`to`) of the band, in milliseconds. */
  from: number;
  to: number;
}

type Change = Pick<RoleChange, "term" | "ageMs"> & { state: Band["kind"] };

/**
 * A leader that hangs still takes itself for the leader, and one that has exited may not have reported
 * its last change. So its band ends where the others lost it, or else where the next election starts.
 */
function changesOf(member: MemberStatus, elections: Election[]): Change[] {
  return member.recent.flatMap((change, index): Change[] => {
    const endMs = member.recent[index - 1]?.ageMs ?? 0;
    const next = elections.findLast(({ term }) => term > change.term);
    if (change.state !== "leader" || !next || endMs >= next.ageMs) return [change];
    const loss = next.loss?.leader === nameOf(member) ? next.loss : undefined;
    const end: Change = { state: loss ? "silent" : "unknown", term: 0, ageMs: loss?.ageMs ?? next.ageMs + next.durationMs };
    return end.ageMs < change.ageMs ? [end, change] : [change];
  });
}

/** Return the bands that reach into the window, oldest first, with their whole length. Periods without data have no band. */
export function bands(member: MemberStatus, elections: Election[], windowMs = WINDOW_MS): Band[] {
  const silentFor = member.answers === false ? (member.ageMs ?? windowMs) : 0;
  const found: Band[] = silentFor > 0 ? [{ kind: "silent", term: 0, from: silentFor, to: 0 }] : [];
  let to = silentFor;
  for (const change of changesOf(member, elections)) {
    if (to >= windowMs) break;
    const from = change.ageMs;
    const later = found.at(-1);
    if (from > to && change.state === "silent" && later?.kind === "silent") later.from = from;
    else if (from > to && change.state !== "unknown") found.push({ kind: change.state, term: change.term, from, to });
    to = Math.max(to, change.ageMs);
  }
  return found.reverse();
}

const WORDS: Record<State, string> = {
  leader: "leader",
  follower: "follower",
  candidate: "candidate",
  "pre-candidate": "pre-candidate",
  unknown: "unknown",
};

function describe(band: Band, member: MemberStatus): string {
  const what = band.kind === "silent" ? silence(member) : WORDS[band.kind];
  const term = band.kind === "leader" ? ` in term ${band.term}` : "";
  const until = band.to < 1000 ? "until now" : `until ${duration(band.to)} ago`;
  const bound = band.kind === "silent" && band.to === 0 && (member.isAgeLowerBound || member.ageMs === null) ? "at least " : "";
  return `${what}${term} from ${bound}${duration(band.from)} ago ${until}`;
}

interface Properties {
  member: MemberStatus;
  elections: Election[];
  windowMs?: number;
  /** Age of the right edge of the lane, in milliseconds. */
  untilMs?: number;
}

export function Lane({ member, elections, windowMs = WINDOW_MS, untilMs = 0 }: Properties) {
  const all = bands(member, elections, windowMs + untilMs).filter((band) => band.from > untilMs);
  const percentAt = (ageMs: number): number => 100 * (1 - Math.min(1, Math.max(0, (ageMs - untilMs) / windowMs)));
  const widthOf = (band: Band): number => percentAt(band.to) - percentAt(band.from);
  const spoken = all.filter((band) => band.kind === "leader" || band.kind === "silent").map((band) => describe(band, member));
  return (
    <div class="lane" role="img" aria-label={`${nameOf(member)}: ${spoken.join("; ") || "follower"}`}>
      {all.map((band, index) => (
        <span
          key={index}
          class={`band ${band.kind}`}
          title={describe(band, member)}
          style={{ left: `${percentAt(band.from)}%`, width: `${widthOf(band)}%` }}
        >
          {band.kind === "leader" && widthOf(band) > 100 / 6 && `term ${band.term}`}
        </span>
      ))}
    </div>
  );
}
