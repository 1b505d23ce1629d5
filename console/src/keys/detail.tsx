/** The detail pane of a key: its value, history and actions. */

import { useSignal } from "@preact/signals";

import { duration, visible } from "../format.ts";
import { Icon } from "../icons.tsx";
import { Problem } from "../problem.tsx";
import { route, to } from "../route.ts";
import { may, mayWriteBelow, single } from "../session.ts";
import { isLive, disabledReason, now } from "../status.ts";
import { Tabs } from "../tabs.tsx";
import { CreateKey } from "./create.tsx";
import { DeleteKey } from "./delete.tsx";
import { Editor } from "./editor.tsx";
import { HistoryList } from "./history.tsx";
import { isEditable, type Item } from "./item.ts";
import type { Opened } from "./opened.ts";
import { type Lease, useLease } from "./ttl.tsx";
import { Value } from "./value.tsx";

const TABS = [
  ["", "Value"],
  ["history", "History"],
] as const;

interface Properties {
  opened: Opened;
  /** The lease of the version that is shown, if it has one and that is known. */
  lease: Lease | null;
}

function Facts({ opened, lease }: Properties) {
  const item = opened.past.value ?? opened.item.value;
  if (!item) return null;
  return (
    <p class="facts">
      <span>
        version <b>{item.version}</b>
      </span>
      <span>
        modified at revision <b>{item.modRevision}</b>
      </span>
      <span>
        created at revision <b>{item.createRevision}</b>
      </span>
      {item.lease && (
        <span>
          lease <b>{visible(item.lease)}</b>
        </span>
      )}
      {lease?.endsAt && (
        <span>
          expires in <b>{duration(lease.endsAt - now.value)}</b> unless renewed
        </span>
      )}
    </p>
  );
}

function Actions({ opened, lease }: Properties) {
  /**
   * The item as it was when the button was pressed. Later changes to the key must not affect an
   * open dialog.
   */
  const copied = useSignal<{ like: Item; lease: Lease | null } | null>(null);
  const deleted = useSignal<Item | null>(null);
  const item = opened.item.value;
  const past = opened.past.value;
  const shown = past ?? item;
  const mayChange = item && !past && may("both", single(opened.key));
  return (
    <>
      {shown && mayWriteBelow("") && (
        <div class="buttons actions">
          {mayChange && isEditable(item) && (
            <button type="button" class="main" disabled={!isLive.value} title={disabledReason()} onClick={() => opened.edit()}>
              Edit
            </button>
          )}
          <button type="button" disabled={!isLive.value} title={disabledReason()} onClick={() => (copied.value = { like: shown, lease })}>
            Copy to…
          </button>
          {mayChange && (
            <button
              type="button"
              class="danger"
              disabled={!isLive.value}
              title={disabledReason()}
              onClick={() => (deleted.value = item)}
            >
              Delete…
            </button>
          )}
        </div>
      )}
      {copied.value && (
        <CreateKey prefix={route.value.path} {...copied.value} onClose={() => (copied.value = null)} onCreated={() => (opened.past.value = null)} />
      )}
      {deleted.value && (
        <DeleteKey
          item={deleted.value}
          onClose={() => (deleted.value = null)}
          onDeleted={() => void opened.refresh()}
        />
      )}
    </>
  );
}

function Past({ opened }: { opened: Opened }) {
  const past = opened.past.value!;
  const canEdit = may("both", single(opened.key)) && isLive.value && isEditable(past) && opened.item.value;
  return (
    <>
      <p class="was">
        Value at revision {past.modRevision}.{" "}
        <button type="button" class="link" onClick={() => (opened.past.value = null)}>
          Back
        </button>{" "}
        {canEdit && (
          <button
            type="button"
            class="link"
            onClick={() => {
              opened.edit(past);
              opened.past.value = null;
            }}
          >
            Edit this version
          </button>
        )}
      </p>
      <Value item={past} />
    </>
  );
}

function Panel({ opened }: { opened: Opened }) {
  const item = opened.item.value;
  if (opened.past.value) return <Past opened={opened} />;
  if (route.value.query.tab === "history") {
    return (
      <HistoryList
        keyName={opened.key}
        revision={opened.revision.value}
        onShow={(revision) => opened.show(revision)}
      />
    );
  }
  if (item === undefined) return <p class="empty">Loading…</p>;
  if (item === null) return <p class="empty">Key not found. The History tab may show earlier values.</p>;
  return <Value item={item} />;
}

export function Detail({ opened }: { opened: Opened }) {
  const draft = opened.draft.value;
  const { path } = route.value;
  const lease = useLease((draft?.base ?? opened.past.value ?? opened.item.value)?.lease);
  return (
    <section class="card detail" aria-label={`Key ${opened.key}`}>
      <header>
        <a class="button plain back" href={to("keys", path)} aria-label="Back to the list">
          <Icon name="back" />
        </a>
        <h2>
          <bdi>{visible(opened.key)}</bdi>
        </h2>
        <Facts opened={opened} lease={lease} />
      </header>
      {draft ? (
        <Editor key={draft.base.modRevision} draft={draft} lease={lease} onDiscard={() => opened.discard()} />
      ) : (
        <>
          <Problem text={opened.problem.value} />
          <Tabs label="Key views" tabs={TABS} panel="panel" onChoose={() => (opened.past.value = null)}>
            <Panel opened={opened} />
          </Tabs>
          <Actions opened={opened} lease={lease} />
        </>
      )}
    </section>
  );
}
