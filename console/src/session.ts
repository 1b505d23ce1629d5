/** The signed-in user and their permissions. Actions that they may not perform are hidden. */

import { computed, effect, signal } from "@preact/signals";

import { json, lastError, HttpError } from "./api.ts";
import { cluster, receivedAt, isLive } from "./status.ts";

/** The key range from `start` (inclusive) to `end` (exclusive). A null `end` is unbounded. */
export interface Keys {
  start: string;
  end: string | null;
}

export interface Permission {
  access: "read" | "write" | "both";
  key?: string;
  prefix?: string;
  start?: string;
  end?: string;
}

interface Me {
  mode: "off" | "optional" | "on";
  user?: string;
  roles: string[];
  permissions: Permission[];
}

export type Access = Permission["access"];

const TIMEOUT_MS = 1500;
/** How often the user and the authentication mode are reloaded. */
const PERIOD_MS = 30_000;

/**
 * The current user, or null if unknown (as without a leader). If null, all actions are offered and
 * the node decides.
 */
export const me = signal<Me | null>(null);
/** Whether the first request for the current user has finished. */
export const isUserLoaded = signal(false);
/** Whether the node requires the user to sign in. */
export const needsSignIn = signal(false);
/** Why the node wants credentials although authentication is not required, or "". */
export const signInReason = signal("");
/** Why a user who was signed in must sign in again, or "". */
export const sessionEnd = signal("");
/** Whether the user opened the sign-in form although authentication is optional. */
export const isSigningIn = signal(false);
/** Whether another user has taken over. The console then shows nothing, and reloads. */
export const hasUserChanged = signal(false);

// --- key ranges ------------------------------------------------------------------------------

export const single = (key: string): Keys => ({ start: key, end: `${key}\0` });

export function below(prefix: string): Keys {
  const last = prefix.length - 1;
  const end = prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
  return { start: prefix, end: prefix ? end : null };
}

function keysOf({ key, prefix, start, end }: Permission): Keys {
  if (key !== undefined) return single(key);
  return prefix === undefined ? { start: start ?? "", end: end ?? null } : below(prefix);
}

const isBefore = (at: string, end: string | null): boolean => end === null || at < end;

function rangesFor(permissions: Permission[], access: Access): Keys[] {
  const found = permissions.filter((one) => one.access === "both" || one.access === access).map(keysOf);
  return found.sort((a, b) => (a.start < b.start ? -1 : 1));
}

/** Return the parts of `keys` that the permissions cover. Adjacent parts are merged. */
export function covered(permissions: Permission[], access: Access, keys: Keys): Keys[] {
  const found: Keys[] = [];
  for (const range of rangesFor(permissions, access)) {
    const last = found.at(-1);
    const at = last ? last.end : keys.start;
    if (at === null) break;
    const start = range.start > at ? range.start : at;
    const end = keys.end === null || (range.end !== null && range.end < keys.end) ? range.end : keys.end;
    if (!isBefore(start, end)) continue;
    if (last?.end === start) last.end = end;
    else found.push({ start, end });
  }
  return found;
}

/** Return whether the permissions together cover all of `keys`. */
export function covers(permissions: Permission[], access: Access, keys: Keys): boolean {
  if (access === "both") return covers(permissions, "read", keys) && covers(permissions, "write", keys);
  const [first] = covered(permissions, access, keys);
  return first?.start === keys.start && first.end === keys.end;
}

// --- permissions -----------------------------------------------------------------------------

const isUnrestricted = computed(() => !me.value || me.value.mode !== "on" || me.value.roles.includes("root"));

export const isRoot = isUnrestricted;
/** Whether the user may manage all users. This is enforced even if authentication is optional. */
export const isAdmin = computed(() => me.value?.mode === "off" || !!me.value?.roles.includes("root"));

export function may(access: Access, keys: Keys): boolean {
  return isUnrestricted.value || covers(me.value!.permissions, access, keys);
}

/** Return whether the user may write at least one key under `prefix`. */
export function mayWriteBelow(prefix: string): boolean {
  return isUnrestricted.value || covered(me.value!.permissions, "write", below(prefix)).length > 0;
}

/** Return the parts of `keys` that the user may read. */
export const readableOf = (keys: Keys): Keys[] => (isUnrestricted.value ? [keys] : covered(me.value!.permissions, "read", keys));

export const mayOperate = computed(() => isUnrestricted.value || me.value!.roles.includes("kvorum:operator"));
export const mayBackUp = computed(() => isUnrestricted.value || me.value!.roles.includes("kvorum:backup"));

/** The permissions that grant read access. */
export const readable = computed(() => (me.value?.permissions ?? []).filter((one) => one.access !== "write"));

// --- signing in and out ----------------------------------------------------------------------

let isLoadingUser = false;
let loadedAt = 0;
/** The user whose data the pages hold. It is "" if their name is unknown, and unset if there is none. */
let shownTo: string | undefined;

/** Tells the other tabs, which share the login cookie, that it has changed. */
let otherTabs: BroadcastChannel | undefined;

export function followOtherTabs(): void {
  otherTabs = new BroadcastChannel("kvorum-session");
  otherTabs.onmessage = () => {
    void loadUser();
    loadedAt = 0; // A request that was under way had the old cookie.
  };
}

/** Reload the console, which drops all of its state, without the keys that the URL names. */
function restart(): void {
  const [page] = location.hash.split(/(?<!#)[/?]/);
  const tab = /[?&](tab=\w+)/.exec(location.hash)?.[1];
  history.replaceState(null, "", tab ? `${page}?${tab}` : page);
  location.reload();
}

function takeUser(current: Me): void {
  if (shownTo !== undefined && shownTo !== current.user && current.mode !== "off") {
    hasUserChanged.value = true;
    restart();
    return;
  }
  shownTo = current.user;
  me.value = current;
  if (needsSignIn.peek()) sessionEnd.value = "";
  needsSignIn.value = false;
}

/** Read the current user and their permissions again. */
export async function loadUser(): Promise<void> {
  if (isLoadingUser || hasUserChanged.peek()) return;
  isLoadingUser = true;
  loadedAt = Date.now();
  try {
    takeUser(await json<Me>("GET", "auth/me", { timeoutMs: TIMEOUT_MS }));
  } catch (error) {
    // This fails without a leader. It is retried when a status poll reports one.
    if (error instanceof HttpError && error.status === 403) {
      signInReason.value = error.message; // The node serves no anonymous client from this machine.
      needsSignIn.value = true;
    }
  }
  isUserLoaded.value = true;
  isLoadingUser = false;
}

effect(() => {
  const hasLeader = isLive.value && receivedAt.value > 0;
  const isOutdated = !me.peek() || Date.now() - loadedAt > PERIOD_MS;
  if (!isUserLoaded.peek() || (hasLeader && isOutdated)) void loadUser();
});

effect(() => {
  if (!receivedAt.value || !needsSignIn.peek()) return;
  // A user has signed in, here or in another tab. Earlier data stays hidden until it is known who.
  if (shownTo === undefined) needsSignIn.value = false;
  else void loadUser();
});

effect(() => {
  const status = lastError.value?.status;
  if (status === 401) {
    if (cluster.peek() && !me.peek()) shownTo = "";
    if (me.peek()?.user && !sessionEnd.peek()) sessionEnd.value = "Your session has expired or was revoked. Sign in to continue.";
    needsSignIn.value = true;
  }
  if (status === 403) void loadUser(); // the user's permissions may have changed
});

/** Sign in. Wrong credentials throw {@link HttpError} with status 401. */
export async function signIn(given: { user: string; password: string } | { token: string }): Promise<void> {
  if ("token" in given) await json("POST", "auth/cookie", { headers: { Authorization: `Bearer ${encodeURIComponent(given.token)}` } });
  else await json("POST", "auth/login", { body: JSON.stringify({ ...given, name: "console", cookie: true }) });
  isSigningIn.value = false;
  otherTabs?.postMessage("signed in");
  await loadUser();
}

/**
 * Sign out and reload the page. If this throws, the session may still be valid. Without a leader,
 * the node cannot revoke the login, but it still removes it from the browser.
 */
export async function signOut(): Promise<void> {
  try {
    await json("POST", "auth/logout");
  } catch (error) {
    const hasEnded = error instanceof HttpError && ([401, 409].includes(error.status) || error.isLeaderless);
    if (!hasEnded) throw error;
  }
  otherTabs?.postMessage("signed out");
  restart();
}
