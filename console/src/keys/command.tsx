/** Shows a `kvorum` command for this cluster, to be copied into a shell. */

import type { ComponentChildren } from "preact";
import { useRef } from "preact/hooks";

import { url } from "../api.ts";
import { cluster } from "../status.ts";
import { commandLine } from "./commands.ts";

interface Properties {
  name: string;
  words: string[];
  /** What the command does. */
  children: ComponentChildren;
}

export function Command({ name, words, children }: Properties) {
  const uid = useRef("");
  uid.current ||= cluster.value?.clusterUid ?? ""; // a revision is meaningless in a later cluster
  // The command cannot use a URL with a path. It takes the user's own endpoint, and checks the UID there.
  const { origin, pathname } = url("");
  const line = commandLine(name, words, pathname === "/" ? origin : "", uid.current);
  if (!line) return <p class="note">No command can be shown, because it could not name these keys or this cluster.</p>;
  return (
    <div class="note command">
      <p>{children}</p>
      <code tabIndex={0}>{line}</code>
    </div>
  );
}
