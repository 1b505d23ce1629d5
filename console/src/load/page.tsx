/** The Load page: the figures of `kvorum top`, and how they changed while the page was open. */

import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { json } from "../api.ts";
import { bytes, count, visible } from "../format.ts";
import { Problem } from "../problem.tsx";
import { route } from "../route.ts";
import { Tabs } from "../tabs.tsx";
import { failure } from "../texts.ts";
import { identity, type Item, type List, type Load, path, POLL_MS, type Rates, type Resource, RESOURCES, type Sample, shareOf, withSample } from "./history.ts";

const TABS = [
  ["", "Clients"],
  ["prefixes", "Prefixes"],
  ["keys", "Keys"],
] as const;

const rate = (value: number): string => (value > 0 && value < 9.95 ? value.toFixed(1) : count(value));
const size = (value: number): string => bytes(value).replace("bytes", "B");

interface Figure {
  title: string;
  field: Exclude<keyof Rates, "isEstimate" | "shareOf">;
  format: (value: number) => string;
}

const FIGURES: Figure[] = [
  { title: "Requests/s", field: "requestsPerSecond", format: rate },
  { title: "Writes/s", field: "writesPerSecond", format: rate },
  { title: "In/s", field: "receivedBytesPerSecond", format: size },
  { title: "Out/s", field: "sentBytesPerSecond", format: size },
  { title: "Time/s", field: "secondsPerSecond", format: (seconds) => `${rate(seconds * 1000)}\u00a0ms` },
  { title: "Errors/s", field: "errorsPerSecond", format: rate },
  { title: "Watches", field: "watches", format: count },
  { title: "Leases", field: "leases", format: count },
];

function Line({ d }: { d: string }) {
  return (
    <svg class="trend" aria-hidden="true" viewBox="0 0 100 100" preserveAspectRatio="none">
      <path d={d} />
    </svg>
  );
}

function Total({ figure, samples }: { figure: Figure; samples: Sample[] }) {
  const values = samples.map(({ load }) => load.total[figure.field]);
  const peak = Math.max(...values);
  return (
    <li class="card">
      <span class="muted">{figure.title}</span>
      <span class="muted small">peak {figure.format(peak)}</span>
      <b>
        {samples.at(-1)!.load.total.isEstimate && "~"}
        {figure.format(values.at(-1)!)}
      </b>
      <Line d={path(samples, values, peak)} />
    </li>
  );
}

function Name({ text }: { text: string | null }) {
  return text ? <bdi>{visible(text)}</bdi> : <i>{text === null ? "(hidden)" : "(none)"}</i>;
}

interface TableProperties {
  list: List;
  samples: Sample[];
  /** The resource that all shares refer to. */
  resource: Resource;
}

function Row({ list, item, samples, resource }: TableProperties & { item: Item }) {
  const id = identity(list, item);
  const shares = samples.map(({ load }) => {
    const row = load[list].find((one) => id !== null && identity(list, one) === id);
    return row && shareOf(row, load.total, resource);
  });
  const part = shareOf(item, samples.at(-1)!.load.total, resource);
  const client = <Name text={(item.user && `${item.user}@`) + (item.address || "(local)")} />;
  const keys = <Name text={list === "keys" ? item.key : item.prefix} />;
  return (
    <tr>
      <th scope="row">
        {list === "clients" ? client : keys}
        <small class="muted">{list === "clients" ? <>top prefix {keys}</> : <>top client {client}</>}</small>
      </th>
      <td class="share">
        <Line d={path(samples, shares, 1)} />
        <b>
          {item.isEstimate && "~"}
          {Math.round(part * 100)}%
        </b>
      </td>
      {FIGURES.map(({ title, field, format }) => (
        <td key={field} data-label={title} class={item[field] ? undefined : "muted"}>
          {format(item[field])}
        </td>
      ))}
    </tr>
  );
}

function Table({ list, samples, resource }: TableProperties) {
  const items = [...samples.at(-1)!.load[list]].sort((a, b) => b[resource] - a[resource]);
  if (!items.length) return <p class="empty">No load in the last few seconds.</p>;
  return (
    <table>
      <thead>
        <tr>
          {[{ clients: "Client", prefixes: "Prefix", keys: "Key" }[list], `Share of ${RESOURCES[resource]}`, ...FIGURES.map(({ title }) => title)].map((title) => (
            <th key={title} scope="col">
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {items.map((item, index) => (
          <Row key={index} list={list} item={item} samples={samples} resource={resource} />
        ))}
      </tbody>
    </table>
  );
}

function Causes({ list, samples }: { list: List; samples: Sample[] }) {
  const resource = useSignal(samples.at(-1)!.load[list][0]?.shareOf ?? "requestsPerSecond");
  return (
    <>
      <label class="tick">
        Sort by share of
        <select value={resource.value} onChange={(event) => (resource.value = event.currentTarget.value as Resource)}>
          {Object.entries(RESOURCES).map(([field, name]) => (
            <option key={field} value={field}>
              {name}
            </option>
          ))}
        </select>
      </label>
      <Table list={list} samples={samples} resource={resource.value} />
    </>
  );
}

export function LoadPage() {
  const samples = useSignal<Sample[]>([]);
  const problem = useSignal("");
  useEffect(() => {
    const closed = new AbortController();
    const poll = async (): Promise<void> => {
      if (closed.signal.aborted) return;
      try {
        if (!document.hidden) {
          const load = await json<Load>("GET", "cluster/load", { signal: closed.signal });
          samples.value = withSample(samples.value, { at: performance.now(), load });
          problem.value = "";
        }
      } catch (error) {
        problem.value = `The load could not be read. ${failure(error)}`;
      }
      setTimeout(poll, POLL_MS);
    };
    void poll();
    return () => closed.abort();
  }, []);
  const load = samples.value.at(-1)?.load;
  if (!load) return problem.value ? <Problem text={problem.value} /> : <p class="empty">Loading…</p>;
  const { tab } = route.value.query;
  const missing = load.members.filter((member) => !member.reports).map((member) => member.name);
  return (
    <>
      <Problem text={problem.value} />
      {missing.length > 0 && <p class="note warning">Not included: {missing.join(", ")} (down or stalled).</p>}
      <ul class="totals" aria-label="Load on the cluster">
        {FIGURES.map((figure) => (
          <Total key={figure.field} figure={figure} samples={samples.value} />
        ))}
      </ul>
      <section class="card" aria-label="Causes of load">
        <Tabs label="Group by" tabs={TABS} panel="causes">
          <Causes list={tab === "prefixes" || tab === "keys" ? tab : "clients"} samples={samples.value} />
        </Tabs>
      </section>
      <p class="muted small">
        Rates cover the last 5 to 10 seconds, and lines up to three minutes since this page was opened. Time is server time.
        A ~ marks a row of estimates.
      </p>
    </>
  );
}
