/** The dialog that compares the sizes, quotas and histories of a folder and its subfolders. */

import { useEffect } from "preact/hooks";

import { CloseRow, Dialog } from "../dialog.tsx";
import { bytes, clock, count, folderName, stampTime, visible } from "../format.ts";
import { Problem } from "../problem.tsx";
import { to } from "../route.ts";
import { limitingQuota, type Sizes, type Usage } from "./sizes.ts";

const HEADINGS = ["Name", "Keys", "Size", "Quota", "History", "History since"];
/** The share of a quota at which its alert fires. */
const NEARLY_FULL = 0.8;

function Quota({ name }: { name: string }) {
  const quota = limitingQuota(name);
  if (!quota) return <>–</>;
  const share = quota.sizeBytes / quota.bytesMax;
  return (
    <span class={share >= NEARLY_FULL ? "nearly-full" : undefined}>
      {count(Math.floor(100 * share))}&nbsp;% of {bytes(quota.bytesMax)}
      {quota.prefix !== name && <bdi> for {folderName(quota.prefix)}</bdi>}
    </span>
  );
}

function since({ oldestRevision, oldestTimeMs }: Usage): string {
  if (!oldestRevision) return "the first write";
  return `revision ${oldestRevision}${oldestTimeMs ? ` (${stampTime(oldestTimeMs)})` : ""}`;
}

function Cells({ usage }: { usage: Usage }) {
  return (
    <>
      <td data-label="keys">{count(usage.keys)}</td>
      <td data-label="size">{bytes(usage.sizeBytes)}</td>
      <td data-label="quota">
        <Quota name={usage.name} />
      </td>
      <td data-label="history">{bytes(usage.historyBytes)}</td>
      <td data-label="since">{since(usage)}</td>
    </>
  );
}

export function SizesDialog({ sizes, onClose }: { sizes: Sizes; onClose: () => void }) {
  useEffect(() => void sizes.measure(), [sizes]);
  const found = sizes.found.value;
  return (
    <Dialog title={<>Sizes in <bdi>{folderName(sizes.prefix)}</bdi></>} isWide onClose={onClose}>
      <Problem text={sizes.problem.value} />
      {found && (
        <div class="sizes" tabIndex={0} role="region" aria-label="Sizes, largest first">
          <table>
            <thead>
              <tr>
                {HEADINGS.map((title) => (
                  <th key={title} scope="col">
                    {title}
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              <tr class="total">
                <th scope="row">Total</th>
                <Cells usage={found.total} />
              </tr>
              {[...found.byName.values()].map((usage) => {
                const name = <bdi class="mono">{visible(usage.name.slice(sizes.prefix.length) || usage.name)}</bdi>;
                const isFolder = usage.name.endsWith("/") && usage.name !== sizes.prefix;
                return (
                  <tr key={usage.name}>
                    <th scope="row">{isFolder ? <a href={to("keys", usage.name)}>{name}</a> : name}</th>
                    <Cells usage={usage} />
                  </tr>
                );
              })}
            </tbody>
          </table>
        </div>
      )}
      {found && <p class="muted">Measured at {clock(found.at)}.</p>}
      {found?.more && <p class="muted">Only the {count(found.byName.size)} largest are listed. The total includes the others.</p>}
      <CloseRow onClose={onClose}>
        <button type="button" disabled={sizes.isMeasuring.value} onClick={() => void sizes.measure()}>
          {sizes.isMeasuring.value ? "Measuring…" : "Measure again"}
        </button>
      </CloseRow>
    </Dialog>
  );
}
