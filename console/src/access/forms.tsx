/** The dialogs that change users, roles and tokens. */

import { useSignal } from "@preact/signals";
import type { ComponentChildren, InputHTMLAttributes } from "preact";
import { useEffect, useRef } from "preact/hooks";

import { json, newId, type Options } from "../api.ts";
import { CloseRow, Dialog, FormDialog } from "../dialog.tsx";
import { secondsOf, visible } from "../format.ts";
import { useOnce } from "../keys/once.ts";
import { endsWithinName, findSibling, prefixProblem } from "../keys/prefixes.ts";
import { lockPrefixes } from "../locks/claims.ts";
import { isAdmin, me, type Permission, sessionEnd } from "../session.ts";
import { failure, PATTERN_PROBLEM } from "../texts.ts";

export interface User {
  name: string;
  roles: string[];
  hasPassword: boolean;
}

export interface Role {
  name: string;
  permissions: Permission[];
  isFixed: boolean;
}

export interface Token {
  id: string;
  user: string;
  name: string;
  isLogin: boolean;
  endsInSeconds?: number;
  unusedSeconds?: number;
}

type Request = [method: string, path: string, body?: object | undefined, query?: Options["query"]];

export interface Form {
  title: string;
  button: string;
  isDanger?: boolean;
  fields: ComponentChildren;
  /** Return the requests to send in order. Throws `Error` if the input is invalid. */
  requests: (text: (name: string) => string, data: FormData) => Request[];
  /** Compare the input with the cluster's current state. Throws `Error` if nothing may be sent. */
  check?: (text: (name: string) => string) => Promise<void>;
  /** Called when all requests have succeeded. */
  onDone?: () => void;
  /** Return the permissions that the requests would replace with narrower ones, as text. */
  losses?: (requests: Request[]) => Promise<string[]>;
}

/** Build a path below /auth. A browser would resolve ".." to another resource, so it is rejected. */
export function pathOf(...parts: string[]): string {
  if (parts.includes("")) throw new Error("Enter a name.");
  if (parts.some((part) => /^\.\.?$/.test(part))) throw new Error("Use the command line for this name.");
  return ["auth", ...parts.map(encodeURIComponent)].join("/");
}

const read = <T,>(...parts: string[]): Promise<T> =>
  json<T>("GET", pathOf(...parts)).catch((error: unknown) => {
    throw new Error(failure(error));
  });

export const Name = ({ text }: { text: string }) => <bdi class="mono">{visible(text)}</bdi>;

function Field({ label, ...input }: { label: string } & InputHTMLAttributes<HTMLInputElement>) {
  return (
    <label class="field">
      {label}
      <input autocomplete="off" autocapitalize="off" {...(input as object)} />
    </label>
  );
}

function Choice({ label, name, options }: { label: string; name: string; options: [string, string][] }) {
  return (
    <label class="field">
      {label}
      <select name={name}>
        {options.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

function RoleChoice({ roles, chosen }: { roles: Role[]; chosen: string[] }) {
  // A cluster can grant the root role without having a record of it.
  const names = new Set([...roles.map((role) => role.name), "root", ...chosen]);
  return (
    <fieldset>
      <legend>Roles</legend>
      {[...names].map((name) => (
        <label key={name} class="tick">
          <input type="checkbox" name="role" value={name} defaultChecked={chosen.includes(name)} />
          <Name text={name} />
        </label>
      ))}
    </fieldset>
  );
}

const confirmation = (title: string, button: string, text: ComponentChildren, request: () => Request): Form => ({
  title,
  button,
  isDanger: true,
  fields: <p>{text}</p>,
  requests: () => [request()],
});

function lifetime(text: string): number {
  const seconds = text ? secondsOf(text) : 0;
  if (seconds === null) throw new Error("Enter a duration such as 12h or 90d.");
  return Math.ceil(seconds);
}

// --- users -----------------------------------------------------------------------------------

const NEW_PASSWORD = { name: "password", type: "password", autocomplete: "new-password", minLength: 12 } as const;

export const addUser = (roles: Role[]): Form => ({
  title: "Add a user",
  button: "Add",
  fields: (
    <>
      <Field label="Name" name="name" required />
      <Field label="Password (leave empty for tokens and certificates only)" {...NEW_PASSWORD} />
      <RoleChoice roles={roles} chosen={[]} />
    </>
  ),
  requests: (text, data) => [
    ["PUT", pathOf("users", text("name").trim()), { password: text("password") || undefined, roles: data.getAll("role") }],
  ],
});

export const changeRoles = (user: User, roles: Role[]): Form => ({
  title: `Roles of ${visible(user.name)}`,
  button: "Save",
  fields: <RoleChoice roles={roles} chosen={user.roles} />,
  check: async () => {
    const { roles: current } = await read<User>("users", user.name);
    if (current.length === user.roles.length && current.every((role) => user.roles.includes(role))) return;
    throw new Error(`The roles have changed since this dialog was opened, to: ${visible(current.join(", ")) || "none"}. Cancel, and open it again.`);
  },
  requests: (_, data) => {
    const chosen = data.getAll("role") as string[];
    const changes = (method: string, some: string[], but: string[]): Request[] =>
      some.filter((role) => !but.includes(role)).map((role) => [method, pathOf("users", user.name, "roles", role)]);
    return [...changes("PUT", chosen, user.roles), ...changes("DELETE", user.roles, chosen)];
  },
});

export const setPassword = (user: User): Form => ({
  title: `Password of ${visible(user.name)}`,
  button: "Change",
  fields: (
    <>
      {!isAdmin.value && <Field label="Current password" name="current" type="password" autocomplete="current-password" required />}
      <Field label="New password" required {...NEW_PASSWORD} />
      <p>All tokens and logins of this user are revoked.</p>
    </>
  ),
  requests: (text) => [
    ["PATCH", pathOf("users", user.name), { password: text("password"), currentPassword: text("current") || undefined }],
  ],
  onDone: () => {
    if (user.name === me.value?.user) sessionEnd.value = "Your password was changed, which ended your session. Sign in with the new one.";
  },
});

export const deleteUser = ({ name }: User): Form =>
  confirmation("Delete this user?", "Delete", <><Name text={name} /> is deleted, and all of its tokens are revoked.</>, () => [
    "DELETE",
    pathOf("users", name),
  ]);

// --- roles -----------------------------------------------------------------------------------

export const ACCESS = { both: "read and write", read: "read", write: "write" };

export function describe({ access, key, prefix, start, end }: Permission): string {
  const range = `from ${visible(start ?? "")}${end === undefined ? "" : ` up to ${visible(end)}`}`;
  const keys = prefix === undefined ? range : prefix ? `${visible(prefix)}*` : "all keys";
  return `${ACCESS[access]} ${key === undefined ? keys : `${key.endsWith("*") ? "the single key " : ""}${visible(key)}`}`;
}

export const addRole = (): Form => ({
  title: "Add a role",
  button: "Add",
  fields: <Field label="Name" name="name" required />,
  requests: (text) => [["PUT", pathOf("roles", text("name").trim())]],
});

const SCOPES: [string, string][] = [
  ["locks", "keys, locks and elections with this prefix"],
  ["prefix", "keys with this prefix"],
  ["key", "only this key"],
];

/** A grant replaces the role's permission on exactly the same keys. */
const takesAway = (granted: Permission, held: Permission): boolean =>
  granted.key === held.key && granted.prefix === held.prefix && ![held.access, "both"].includes(granted.access);

export const grant = ({ name }: Role): Form => ({
  title: `Grant a permission to ${visible(name)}`,
  button: "Grant",
  fields: (
    <>
      <Field label="Prefix or key" name="keys" class="mono" placeholder="shop/" required />
      <Choice label="Applies to" name="scope" options={SCOPES} />
      <Choice label="Access" name="access" options={Object.entries(ACCESS)} />
    </>
  ),
  requests: (text) => {
    const keys = text("keys").trim();
    if (!keys) throw new Error("Enter a prefix or key.");
    if (keys.includes("*")) throw new Error(PATTERN_PROBLEM);
    const locks = text("scope") === "locks" ? lockPrefixes(keys) : [];
    const field = text("scope") === "key" ? "key" : "prefix";
    return [keys, ...locks].map((one) => ["POST", pathOf("roles", name, "permissions"), { access: text("access"), [field]: one }]);
  },
  check: async (text) => {
    const prefix = text("keys").trim();
    if (text("scope") !== "key" && endsWithinName(prefix)) throw new Error(prefixProblem(prefix, await findSibling(prefix)));
  },
  losses: async (requests) => {
    const { permissions } = await read<Role>("roles", name);
    const granted = requests.map(([, , body]) => body as Permission);
    return permissions.filter((held) => granted.some((one) => takesAway(one, held))).map(describe);
  },
});

export const revoke = ({ name }: Role, permission: Permission): Form =>
  confirmation("Revoke this permission?", "Revoke", <><Name text={name} /> no longer grants: <bdi>{describe(permission)}</bdi></>, () => [
    "DELETE",
    pathOf("roles", name, "permissions"),
    undefined,
    // A role lists an open bound as an empty string, which a request must not send.
    permission.prefix === "" ? { all: true } : { ...permission, access: undefined, start: permission.start || undefined },
  ]);

export const deleteRole = ({ name }: Role): Form =>
  confirmation("Delete this role?", "Delete", <><Name text={name} /> is deleted, and its users lose its permissions.</>, () => [
    "DELETE",
    pathOf("roles", name),
  ]);

// --- tokens ----------------------------------------------------------------------------------

export const createToken = (users: User[]): Form => {
  const own = me.value?.user;
  const names = new Set([...(own ? [own] : []), ...users.map((user) => user.name)]);
  return {
    title: "Create a token",
    button: "Create",
    fields: (
      <>
        <Field label="What it is for" name="name" placeholder="shop-production" required />
        <Choice label="User" name="user" options={[...names].map((name) => [name, visible(name)])} />
        <Field label="Expires after (leave empty for never)" name="lasts" defaultValue="90d" />
      </>
    ),
    requests: (text) => [["POST", "auth/tokens", { name: text("name").trim(), user: text("user"), lastsSeconds: lifetime(text("lasts")) }]],
  };
};

export const rotateToken = (token: Token): Form => ({
  title: `Rotate ${visible(token.name)}`,
  button: "Rotate",
  fields: (
    <>
      <Field label="The old secret stays valid for (leave empty to revoke it now)" name="overlap" defaultValue="1d" />
      <Field label="Expires after (leave empty to keep the expiry)" name="lasts" placeholder="90d" />
    </>
  ),
  requests: (text) => [
    ["POST", pathOf("tokens", token.id, "rotate"), { overlapSeconds: lifetime(text("overlap")), lastsSeconds: lifetime(text("lasts")) }],
  ],
});

export const revokeToken = ({ id, name, user }: Token): Form =>
  confirmation("Revoke this token?", "Revoke", <>Clients that use <Name text={name || id} /> can no longer act as <Name text={user} />.</>, () => [
    "DELETE",
    pathOf("tokens", id),
  ]);

// --- the dialog ------------------------------------------------------------------------------

export function AccessDialog({ form, onChange, onClose }: { form: Form; onChange: () => void; onClose: () => void }) {
  const once = useOnce();
  const secret = useSignal("");
  const isOpen = useRef(true);
  useEffect(() => () => void (isOpen.current = false), []);
  /** The losses that the dialog shows. Only their own button confirms them, so a repeated Enter does not. */
  const losses = useSignal<string[]>([]);
  const isChecking = useSignal(false);
  const send = async (data: FormData, confirmed: string[]): Promise<void> => {
    const text = (name: string): string => String(data.get(name) ?? "");
    const requests = form.requests(text, data);
    once.note.value = "";
    isChecking.value = true;
    try {
      await form.check?.(text);
      losses.value = (await form.losses?.(requests)) ?? [];
    } finally {
      isChecking.value = false;
    }
    if (!isOpen.current || losses.value.some((loss) => !confirmed.includes(loss))) return;
    for (const [method, path, body, query = {}] of requests) {
      const options = { query, headers: { "Idempotency-Key": newId() }, ...(body && { body: JSON.stringify(body) }) };
      const response = await once.until(() => json<{ token?: string }>(method, path, options));
      onChange();
      if (!response) return;
      secret.value = response.token ?? "";
    }
    form.onDone?.();
    if (!secret.value) onClose();
  };
  const submit = (data: FormData, confirmed: string[] = []): void =>
    void send(data, confirmed).catch((error: Error) => (once.note.value = error.message));
  if (secret.value) {
    return (
      <Dialog title="Copy the token now" onClose={onClose}>
        <label class="field">
          It is shown only once.
          <textarea class="mono" rows={3} readOnly value={secret.value} onFocus={(event) => event.currentTarget.select()} />
        </label>
        <CloseRow onClose={onClose} />
      </Dialog>
    );
  }
  const hasLosses = losses.value.length > 0;
  const isBusy = once.isBusy.value || isChecking.value;
  return (
    <FormDialog
      title={form.title}
      button={form.button}
      isDanger={form.isDanger ?? false}
      isBusy={isBusy}
      isAsking={hasLosses}
      problem={once.note.value}
      onClose={onClose}
      onInput={() => (losses.value = [])}
      onSubmit={submit}
    >
      {form.fields}
      {hasLosses && (
        <div class="losses" role="alert">
          <p>This takes access away, because it replaces these permissions. To keep it, grant read and write.</p>
          <ul class="attached">
            {losses.value.map((loss) => (
              <li key={loss}>
                <bdi class="mono">{loss}</bdi>
              </li>
            ))}
          </ul>
          <button type="button" class="danger" disabled={isBusy} onClick={(event) => submit(new FormData(event.currentTarget.form!), losses.value)}>
            Replace
          </button>
        </div>
      )}
    </FormDialog>
  );
}
