/** The Access page: users, roles and tokens. Root sees all of them, and other users their own. */

import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";

import { json } from "../api.ts";
import { count, duration, visible } from "../format.ts";
import { Problem } from "../problem.tsx";
import { route } from "../route.ts";
import { isAdmin, loadUser, me } from "../session.ts";
import { disabledReason, isLive } from "../status.ts";
import { Tabs } from "../tabs.tsx";
import { failure } from "../texts.ts";
import * as forms from "./forms.tsx";
import { AccessDialog, describe, type Form, Name, pathOf, type Role, type Token, type User } from "./forms.tsx";

const TABS = [
  ["", "Users"],
  ["roles", "Roles"],
  ["tokens", "Tokens"],
] as const;
const SHOWN_MAX = 200;
/** Users, roles and tokens cannot be watched, so they are read this often. */
const PERIOD_MS = 3000;

interface Listing {
  users: User[];
  roles: Role[];
  tokens: Token[];
}

async function load(own: string | undefined): Promise<Listing> {
  const tokens = json<Listing>("GET", "auth/tokens", { query: { user: own } });
  if (own === undefined) {
    const lists = await Promise.all([json<Listing>("GET", "auth/users"), json<Listing>("GET", "auth/roles"), tokens]);
    return { users: lists[0].users, roles: lists[1].roles, tokens: lists[2].tokens };
  }
  const [user, list] = await Promise.all([json<User>("GET", pathOf("users", own)), tokens]);
  const roles = await Promise.all(user.roles.map((name) => json<Role>("GET", pathOf("roles", name))));
  return { users: [user], roles, tokens: list.tokens };
}

/** Return whether the signed-in user's roles have changed since the session read them. */
function hasOtherRoles({ users }: Listing): boolean {
  const listed = users.find(({ name }) => name === me.peek()?.user);
  return !!listed && listed.roles.join() !== me.peek()!.roles.join();
}

interface Row {
  id: string;
  name: string;
  /** The text that the filter searches. */
  words: string;
  details: ComponentChildren;
  actions: ComponentChildren;
}

/** Return a button that opens a form. `form` gets a new listing, and may throw `Error`. */
type Action = (label: string, form: (current: Listing) => Form, style?: string) => ComponentChildren;

function rolesForm(name: string, { users, roles }: Listing): Form {
  const user = users.find((one) => one.name === name);
  if (!user) throw new Error(`The user ${visible(name)} no longer exists.`);
  return forms.changeRoles(user, roles);
}

/** Nodes reject the deletion of root unless authentication is off. */
const mayDelete = (user: User): boolean => isAdmin.value && (user.name !== "root" || me.value?.mode === "off");

const userRows = ({ users }: Listing, action: Action): Row[] =>
  users.map((user) => ({
    id: user.name,
    name: user.name,
    words: user.roles.join(" "),
    details: (
      <>
        {user.roles.length ? <Name text={user.roles.join(", ")} /> : "no roles"}
        {!user.hasPassword && <span class="muted"> · no password</span>}
      </>
    ),
    actions: (
      <>
        {isAdmin.value && action("Roles…", (current) => rolesForm(user.name, current))}
        {(isAdmin.value || user.hasPassword) && action("Password…", () => forms.setPassword(user))}
        {mayDelete(user) && action("Delete…", () => forms.deleteUser(user), "danger")}
      </>
    ),
  }));

const roleRows = ({ roles }: Listing, action: Action): Row[] =>
  roles.map((role) => {
    const mayChange = isAdmin.value && !role.isFixed;
    return {
      id: role.name,
      name: role.name,
      words: role.permissions.map(describe).join(" "),
      details:
        role.isFixed || !role.permissions.length ? (
          <span class="muted">{role.isFixed ? "built-in role" : "no permissions"}</span>
        ) : (
          role.permissions.map((one) => (
            <p key={describe(one)}>
              <bdi>{describe(one)}</bdi> {mayChange && action("Revoke…", () => forms.revoke(role, one), "link")}
            </p>
          ))
        ),
      actions: mayChange && (
        <>
          {action("Grant…", () => forms.grant(role))}
          {action("Delete…", () => forms.deleteRole(role), "danger")}
        </>
      ),
    };
  });

const tokenRows = ({ tokens }: Listing, action: Action): Row[] =>
  tokens.map((token) => ({
    id: token.id,
    name: token.name || token.id,
    words: `${token.user} ${token.id}`,
    details: (
      <>
        <Name text={token.user} /> · {token.isLogin ? "login" : "API token"} <span class="mono muted">{token.id}</span>
        <p class="muted">
          {token.endsInSeconds === undefined ? "never expires" : `expires in ${duration(token.endsInSeconds * 1000)}`} ·{" "}
          {token.unusedSeconds === undefined ? "never used" : `used ${duration(token.unusedSeconds * 1000)} ago`}
        </p>
      </>
    ),
    actions: (
      <>
        {!token.isLogin && action("Rotate…", () => forms.rotateToken(token))}
        {action("Revoke…", () => forms.revokeToken(token), "danger")}
      </>
    ),
  }));

function List({ noun, rows, add }: { noun: string; rows: Row[]; add: ComponentChildren }) {
  const filter = useSignal("");
  const wanted = filter.value.toLowerCase();
  const found = rows.filter((row) => `${row.name} ${row.words}`.toLowerCase().includes(wanted));
  return (
    <>
      <div class="filter">
        <input
          data-search
          aria-label={`Filter ${noun}`}
          placeholder={`Filter ${noun}`}
          value={filter.value}
          onInput={(event) => (filter.value = event.currentTarget.value)}
        />
        {add}
      </div>
      {!found.length && <p class="empty">No {noun} found.</p>}
      <ul>
        {found.slice(0, SHOWN_MAX).map((row) => (
          <li key={row.id}>
            <b>
              <Name text={row.name} />
            </b>
            <div>{row.details}</div>
            <div class="buttons">{row.actions}</div>
          </li>
        ))}
      </ul>
      {found.length > SHOWN_MAX && <p class="muted">Use the filter to find the other {count(found.length - SHOWN_MAX)}.</p>}
    </>
  );
}

export function AccessPage() {
  const listing = useSignal<Listing | null>(null);
  const problem = useSignal("");
  /** Why the last form was not opened. */
  const notOpened = useSignal("");
  const form = useSignal<Form | null>(null);
  const changes = useSignal(0);
  const tab = route.value.query.tab;
  const own = isAdmin.value ? undefined : me.value?.user;
  const mayView = isAdmin.value || own !== undefined;
  useEffect(() => {
    if (!mayView) return;
    let isCurrent = true;
    let timer = 0;
    const refresh = async (): Promise<void> => {
      try {
        const found = await load(own);
        if (!isCurrent) return;
        listing.value = found;
        if (hasOtherRoles(found)) void loadUser();
        problem.value = "";
      } catch (error) {
        if (!isCurrent) return;
        problem.value = failure(error);
      }
      // A tab that becomes visible connects again, which restarts this effect.
      timer = window.setTimeout(() => !document.hidden && isLive.peek() && void refresh(), PERIOD_MS);
    };
    void refresh();
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [own, mayView, tab, changes.value, isLive.value]);

  const openForm = async (build: (current: Listing) => Form): Promise<void> => {
    notOpened.value = "";
    const current = await load(own).catch((error: unknown) => {
      throw new Error(failure(error));
    });
    listing.value = current;
    form.value ??= build(current);
  };

  if (!mayView) return <p class="empty">{me.value ? "Sign in to see users, roles and tokens." : "Waiting for the cluster…"}</p>;
  const all = listing.value;
  if (!all) return <p class="empty">{problem.value || "Loading…"}</p>;
  const action: Action = (label, open, style) => (
    <button
      type="button"
      class={style}
      disabled={!isLive.value}
      title={disabledReason()}
      onClick={() => void openForm(open).catch((error: Error) => (notOpened.value = error.message))}
    >
      {label}
    </button>
  );
  return (
    <section class="card">
      <Tabs label="Users, roles and tokens" tabs={TABS} panel="accounts">
        <Problem text={problem.value || notOpened.value} />
        {tab === "roles" ? (
          <List key="roles" noun="roles" rows={roleRows(all, action)} add={isAdmin.value && action("Add a role", forms.addRole, "main")} />
        ) : tab === "tokens" ? (
          <List
            key="tokens"
            noun="tokens"
            rows={tokenRows(all, action)}
            add={all.users.length > 0 && action("Create a token", ({ users }) => forms.createToken(users), "main")}
          />
        ) : (
          <List noun="users" rows={userRows(all, action)} add={isAdmin.value && action("Add a user", ({ roles }) => forms.addUser(roles), "main")} />
        )}
      </Tabs>
      {form.value && <AccessDialog form={form.value} onChange={() => (changes.value += 1)} onClose={() => (form.value = null)} />}
    </section>
  );
}
