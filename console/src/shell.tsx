/** The frame around every page: menu, connection status and help. */

import { useSignal, useSignalEffect } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";

import { Dialog } from "./dialog.tsx";
import { Icon, type IconName } from "./icons.tsx";
import { SaveNotices } from "./keys/save_notices.tsx";
import { route, to } from "./route.ts";
import { Runbook } from "./runbook.tsx";
import { isSigningIn, me, needsSignIn } from "./session.ts";
import { hasShortcuts, type Theme, theme } from "./settings.ts";
import { Account, SignIn } from "./sign_in.tsx";
import { cluster, receivedAt, isStale, left, mode, nameOf, own, ownName, silentMs } from "./status.ts";
import { freshness, leaderlessNote, staleNote } from "./texts.ts";

export interface Page {
  name: string;
  title: string;
  icon: IconName;
}

function Menu({ pages }: { pages: Page[] }) {
  return (
    <nav class="menu" aria-label="Pages">
      <a class="brand" href={to("cluster")}>
        <Icon name="cluster" size={20} />
        <span>kvorum</span>
      </a>
      <ul>
        {pages.map((page) => (
          <li key={page.name}>
            <a href={to(page.name)} aria-current={route.value.page === page.name ? "page" : undefined}>
              <Icon name={page.icon} />
              <span>{page.title}</span>
            </a>
          </li>
        ))}
      </ul>
      <div class="about">
        <ThemeSwitch />
        <Account />
        <p>
          {ownName}
          {own.value?.release && (
            <>
              <br />
              version {own.value.release}
            </>
          )}
        </p>
      </div>
    </nav>
  );
}

const THEMES: [Theme, IconName, string][] = [
  ["", "screen", "System theme"],
  ["light", "sun", "Light"],
  ["dark", "moon", "Dark"],
];

function ThemeSwitch() {
  return (
    <div class="switch" role="group" aria-label="Theme">
      {THEMES.map(([value, icon, label]) => (
        <button
          key={value}
          type="button"
          aria-pressed={theme.value === value}
          aria-label={label}
          title={label}
          onClick={() => (theme.value = value)}
        >
          <Icon name={icon} size={16} />
        </button>
      ))}
    </div>
  );
}

function Freshness() {
  const text = freshness(mode.value, silentMs.value, left.value);
  return (
    <span class={`fresh ${mode.value}`}>
      <span class="lamp" aria-hidden="true" />
      {text}
      {ownName.value && <span class="who"> · {ownName.value}</span>}
    </span>
  );
}

/**
 * Announce connection state changes to screen readers, without the counters that change every
 * second.
 */
function Announcer() {
  const text = useSignal("");
  useSignalEffect(() => {
    const said = { live: "live", starting: "", silent: "not responding", leaderless: "no leader", left: "not serving" };
    // Status polls are rejected until the user signs in, which says nothing about the node.
    text.value = needsSignIn.value ? "" : said[mode.value] && `${ownName.peek() || "The node"}: ${said[mode.value]}`;
  });
  return (
    <p class="unseen" role="status">
      {text}
    </p>
  );
}

/** A warning above the page while its data may be stale. */
function StaleNote() {
  const status = cluster.value;
  const node = ownName.value || "The node";
  const isSaid = route.value.page === "cluster" && !!status?.findings.some(({ kind }) => kind === "no-leader");
  if (mode.value === "leaderless" && status && !isSaid) {
    return <p class="note warning">{leaderlessNote(status, node)}</p>;
  }
  if (!isStale.value) return null;
  const others = status?.members.filter((member) => member.url && member !== own.value) ?? [];
  return (
    <p class="note warning">
      {mode.value === "left" ? `${node} is not serving requests: ${left.value}` : staleNote(receivedAt.value, node)}
      {others.length > 0 && " Other members: "}
      {others.map((member) => (
        <a key={member.id} class="other" href={new URL("console/", member.url!).href}>
          {nameOf(member)}
        </a>
      ))}
    </p>
  );
}

function OpenNotice() {
  const auth = me.value?.mode;
  if (!auth || auth === "on") return null;
  return (
    <p class="open-notice">
      Authentication is {auth === "off" ? "disabled" : "optional"}: any client that is served may read and change
      all keys. To require it, follow <code>docs/how-to/secure-a-cluster.md</code>.
    </p>
  );
}

const KEYS: [string, string][] = [
  ["/", "search"],
  ["?", "this help"],
  ["↑ ↓ Page Home End", "move in a list"],
  ["Enter", "open"],
  ["Backspace", "go to the parent folder"],
  ["Ctrl + Enter", "save"],
  ["Esc", "close"],
];

function Help({ onClose }: { onClose: () => void }) {
  return (
    <Dialog title="Keyboard shortcuts" onClose={onClose}>
      <dl class="keys-help">
        {KEYS.map(([key, does]) => (
          <div key={key}>
            <dt>
              <kbd>{key}</kbd>
            </dt>
            <dd>{does}</dd>
          </div>
        ))}
      </dl>
      <label class="tick">
        <input
          type="checkbox"
          checked={hasShortcuts.value}
          onChange={(event) => (hasShortcuts.value = event.currentTarget.checked)}
        />
        <span>
          Enable the <kbd>/</kbd> and <kbd>?</kbd> shortcuts
        </span>
      </label>
      <p class="muted">
        The console uses only the public <a href="../swagger/index.html">REST API</a>.
      </p>
      <Account />
      <ThemeSwitch />
    </Dialog>
  );
}

const isTyping = (target: EventTarget | null): boolean =>
  target instanceof HTMLElement && target.matches("input, textarea, select, [contenteditable]");

export function Shell({ pages, children }: { pages: Page[]; children: ComponentChildren }) {
  const isHelping = useSignal(false);
  const main = useRef<HTMLElement>(null);
  const title = pages.find((page) => page.name === route.value.page)?.title ?? "kvorum";
  useEffect(() => {
    document.title = `${title} · kvorum`;
  }, [title]);
  useEffect(() => {
    const press = (event: KeyboardEvent): void => {
      if (!hasShortcuts.value || isTyping(event.target) || event.ctrlKey || event.metaKey || event.altKey) return;
      if (document.querySelector("dialog[open]")) return;
      if (event.key === "?") isHelping.value = true;
      else if (event.key === "/") main.current?.querySelector<HTMLElement>("[data-search]")?.focus();
      else return;
      event.preventDefault();
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);
  return (
    <>
      <Menu pages={pages} />
      <header class="top">
        <h1>{title}</h1>
        <button type="button" class="plain" aria-label="Help" title="Help (?)" onClick={() => (isHelping.value = true)}>
          <Icon name="help" />
        </button>
        {!needsSignIn.value && <Freshness />}
      </header>
      <main ref={main} data-hidden={needsSignIn.value || undefined} class={isStale.value ? `old ${route.value.page}` : route.value.page}>
        {!needsSignIn.value && <StaleNote />}
        {!needsSignIn.value && <OpenNotice />}
        <SaveNotices />
        {children}
      </main>
      <Announcer />
      {route.value.query.runbook && <Runbook name={route.value.query.runbook} section={route.value.query.section ?? ""} />}
      {isHelping.value && <Help onClose={() => (isHelping.value = false)} />}
      {(needsSignIn.value || isSigningIn.value) && <SignIn />}
    </>
  );
}
