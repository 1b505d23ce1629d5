/** Reports that the store is full, or that a folder is at or near a quota. */

import { overlap, visible } from "../format.ts";
import { cluster } from "../status.ts";

const QUOTAS_SHOWN = 3;

const sentence = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;

export function SpaceNotes({ prefix }: { prefix: string }) {
  const full = cluster.value?.findings.find(({ kind }) => kind === "full")?.text;
  const quotas = (cluster.value?.quotas ?? []).filter((quota) => quota.warning && overlap(quota.prefix, prefix));
  const texts = [...(full ? [full] : []), ...quotas.slice(0, QUOTAS_SHOWN).map(({ warning }) => warning)];
  if (quotas.length > QUOTAS_SHOWN) texts.push(`${quotas.length - QUOTAS_SHOWN} more of the quotas here are nearly or fully used`);
  return (
    <>
      {texts.map((text) => (
        <p key={text} class="space-note">
          {visible(sentence(text))
            .split("`")
            .map((part, index) => (index % 2 ? <code key={index}>{part}</code> : part))}
        </p>
      ))}
    </>
  );
}
