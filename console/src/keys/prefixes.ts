/** The rule that keys are changed or granted only by a prefix that ends between two names. */

import { json } from "../api.ts";
import { visible } from "../format.ts";
import { consistency } from "../status.ts";

/** Return whether a prefix breaks the rule, as in the command line. `%2F` is the slash in the name of a lock. */
export const endsWithinName = (prefix: string): boolean => /[\p{L}\p{M}\p{N}*]$/u.test(prefix) && !prefix.endsWith("%2F");

interface Listing {
  items: { key: string }[];
  folders?: { prefix: string }[];
}

/** Return a key or folder whose name continues the prefix, or "" if none is known. */
export async function findSibling(prefix: string): Promise<string> {
  // Two of the names can be the key and the folder that the prefix names.
  const query = { prefix, delimiter: "/", keysOnly: true, limit: 3, ...consistency() };
  const listing = await json<Listing>("GET", "keys", { query }).catch(() => null); // the rule holds without an example
  const names = [...(listing?.folders ?? []).map((folder) => folder.prefix), ...(listing?.items ?? []).map(({ key }) => key)];
  return names.find((name) => name !== prefix && name !== `${prefix}/`) ?? "";
}

export function prefixProblem(prefix: string, sibling: string): string {
  const name = visible(prefix);
  return `The prefix ${name} also selects ${visible(sibling) || "longer names that start with it"}. End it with a separator, as in ${name}/`;
}
