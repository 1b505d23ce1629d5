/** Routing. The page, path and query are in the URL fragment, so they survive reload and Back. */

import { signal } from "@preact/signals";

export interface Route {
  page: string;
  /** The decoded path, such as "config/" for `#/keys/config%2F`. */
  path: string;
  query: Record<string, string>;
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text; // a manually typed name such as "100%" is not valid percent-encoding
  }
}

export function parse(fragment: string): Route {
  const [place = "", query = ""] = fragment.replace(/^#?\/?/, "").split(/\?(.*)/s);
  const slash = place.indexOf("/");
  return {
    page: (slash < 0 ? place : place.slice(0, slash)) || "cluster",
    path: slash < 0 ? "" : decoded(place.slice(slash + 1)),
    query: Object.fromEntries(new URLSearchParams(query)),
  };
}

/** Build a link to a page. Empty query parameters are omitted. */
export function to(page: string, path = "", query: Record<string, string | undefined> = {}): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== "");
  const search = new URLSearchParams(given as [string, string][]).toString();
  return `#/${page}${path && `/${encodeURIComponent(path)}`}${search && `?${search}`}`;
}

export const route = signal(parse(location.hash));

/** Called before navigation. Returning false cancels it. */
const guards = new Set<() => boolean>();
const mayLeave = (): boolean => [...guards].every((check) => check());
let shown = location.hash;

export function guard(check: () => boolean): () => void {
  guards.add(check);
  return () => guards.delete(check);
}

function arrived(): void {
  if (location.hash === shown) return;
  if (!mayLeave()) {
    history.replaceState(null, "", shown || "#/");
    return;
  }
  shown = location.hash;
  route.value = parse(shown);
}

export function go(address: string, replace = false): void {
  if (!mayLeave()) return;
  history[replace ? "replaceState" : "pushState"](null, "", address);
  shown = location.hash;
  route.value = parse(shown);
}

addEventListener("hashchange", arrived);
addEventListener("popstate", arrived);
