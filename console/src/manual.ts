/**
 * Resolves links between the manual's pages.
 *
 * A runbook is named by its file, as in "member-down", and any other page by its path in the
 * repository, as in "docs/how-to/restore" or "./SECURITY". Names have no extension.
 */

const RUNBOOKS = "docs/runbooks/";

export interface Place {
  name: string;
  /** The anchor of a heading, or "" for the top of the page. */
  section: string;
}

/** Return the name of the page at a path in the repository. */
export function nameOf(path: string): string {
  const name = path.replace(/\.md$/, "");
  if (name.startsWith(RUNBOOKS)) return name.slice(RUNBOOKS.length);
  return name.includes("/") ? name : `./${name}`;
}

/** Return where a relative link on the page `from` leads. */
export function resolve(from: string, target: string): Place {
  const path = from.includes("/") ? from : RUNBOOKS + from;
  const { pathname, hash } = new URL(target, `file:///${path}.md`);
  return { name: nameOf(pathname.slice(1)), section: decodeURIComponent(hash.slice(1)) };
}
