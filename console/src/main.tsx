/** The entry point of the console. Renders the page that the URL selects. */

import { computed } from "@preact/signals";
import { render } from "preact";

import { AccessPage } from "./access/page.tsx";
import { ClusterPage } from "./cluster/page.tsx";
import { KeysPage } from "./keys/page.tsx";
import { LivePage } from "./live/page.tsx";
import { LoadPage } from "./load/page.tsx";
import { LocksPage } from "./locks/page.tsx";
import { RaftPage } from "./raft/page.tsx";
import { claimKeys } from "./locks/claims.ts";
import { route } from "./route.ts";
import { followOtherTabs, hasUserChanged, isUserLoaded, needsSignIn } from "./session.ts";
import { type Page, Shell } from "./shell.tsx";
import { cluster, startPolling } from "./status.ts";

const PAGES: (Page & { view: () => preact.JSX.Element })[] = [
  { name: "cluster", title: "Cluster", icon: "cluster", view: ClusterPage },
  { name: "keys", title: "Keys", icon: "folder", view: KeysPage },
  { name: "live", title: "Live", icon: "live", view: LivePage },
  { name: "load", title: "Load", icon: "load", view: LoadPage },
  { name: "locks", title: "Locks", icon: "lock", view: LocksPage },
  { name: "access", title: "Access", icon: "user", view: AccessPage },
  { name: "raft", title: "Raft", icon: "raft", view: RaftPage },
];

/**
 * Pages wait for the cluster status and the user's permissions, because their requests depend on
 * both.
 */
const isKnown = computed(() => cluster.value !== null && isUserLoaded.value);
const offered = computed(() => PAGES.filter((page) => page.name !== "locks" || claimKeys().length));

function Console() {
  if (hasUserChanged.value) return null;
  const page = offered.value.find((one) => one.name === route.value.page);
  return (
    <Shell pages={offered.value}>
      {isKnown.value && !page && <p class="empty">Page not found.</p>}
      {isKnown.value ? page && <page.view key={page.name} /> : <p class="empty">{!needsSignIn.value && "Connecting to the cluster…"}</p>}
    </Shell>
  );
}

followOtherTabs();
startPolling();
render(<Console />, document.body);
