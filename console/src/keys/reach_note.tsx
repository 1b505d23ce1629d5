/** Says how far back a history reaches, and how to make it last. */

import { visible } from "../format.ts";
import { type Reach, reachText, retentionCommand } from "./past.ts";

export function ReachNote({ folder, reach, more = "" }: { folder: string; reach: Reach; more?: string }) {
  const command = retentionCommand(folder, reach);
  const retained = reach.oldestRevision ? reach.retainedPrefixes : [];
  return (
    <p class="muted reach">
      {reachText(reach)} {more}
      {retained.length > 0 && ` These prefixes keep a history of their own, so open each by itself: ${retained.map(visible).join(", ")}`}
      {command && (
        <>
          {" To keep later changes regardless of compaction, run as root: "}
          <code>{command}</code>
        </>
      )}
    </p>
  );
}
