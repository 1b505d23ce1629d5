/** A list of recent events, merged from what each member has recorded. */

import { clock } from "../format.ts";
import { elections } from "../raft/story.ts";
import { type MemberStatus, nameOf, startOf } from "../status.ts";

const SHOWN = 8;

interface Event {
  id: string;
  at: number;
  text: string;
}

/**
 * Reported ages vary by a few milliseconds between polls. Keep the first timestamp, so that it does
 * not flicker.
 */
const firstSeenAt = new Map<string, number>();

function time(id: string, at: number): number {
  const first = firstSeenAt.get(id);
  if (first !== undefined && Math.abs(first - at) < 3000) return first;
  firstSeenAt.set(id, at);
  return at;
}

const hasWon = (member: MemberStatus, term: number): boolean =>
  member.recent.some((change) => change.state === "leader" && change.term === term);

export function events(members: MemberStatus[], receivedAt: number): Event[] {
  const found: Event[] = [];
  const add = (id: string, ageMs: number, text: string): void => {
    found.push({ id, at: time(id, receivedAt - ageMs), text });
  };
  for (const { term, winner, isTransfer, ageMs, loss } of elections(members)) {
    add(`leader ${term}`, ageMs, `${winner} became leader${isTransfer ? " by a transfer" : ""}, term ${term}`);
    if (loss) add(`loss ${term}`, loss.ageMs, `${loss.member} ${loss.text}`);
  }
  for (const member of members) {
    if (member.answers === false && !member.refusal && member.ageMs !== null) {
      add(`${member.id} silent`, member.ageMs, `${nameOf(member)} is not responding${member.isAgeLowerBound ? ", since then or earlier" : ""}`);
    }
    for (const { state, term, ageMs } of member.recent) {
      if (state === "candidate" && !hasWon(member, term)) add(`${member.id} candidate ${term}`, ageMs, `${nameOf(member)} started an election, term ${term}`);
    }
    const start = startOf(member);
    if (start) add(`${member.id} started`, start.ageMs, `${nameOf(member)} started`);
  }
  return found.sort((a, b) => b.at - a.at).slice(0, SHOWN);
}

export function RecentEvents({ members, receivedAt }: { members: MemberStatus[]; receivedAt: number }) {
  const all = events(members, receivedAt);
  return (
    <section class="card">
      <h3>Recent events</h3>
      {all.length === 0 && <p class="muted">No recent events.</p>}
      <ol class="happened">
        {all.map((event) => (
          <li key={event.id}>
            <time>{clock(event.at)}</time> {event.text}
          </li>
        ))}
      </ol>
    </section>
  );
}
