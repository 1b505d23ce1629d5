/** Tabs within a page. The selected tab is stored in the URL. */

import type { ComponentChildren } from "preact";

import { go, route, to } from "./route.ts";

interface Properties {
  label: string;
  /** Pairs of name and title. The first tab has an empty name. */
  tabs: readonly (readonly [string, string])[];
  /** The CSS class of the panel. */
  panel: string;
  onChoose?: () => void;
  children: ComponentChildren;
}

/** Return the tab that the URL selects, or the first one if it names none of `tabs`. */
export const selectedTab = (tabs: Properties["tabs"]): string => tabs.find(([name]) => name === route.value.query.tab)?.[0] ?? "";

export function Tabs({ label, tabs, panel, onChoose, children }: Properties) {
  const { page, path, query } = route.value;
  const tab = selectedTab(tabs);
  return (
    <>
      <div class="tabs" role="tablist" aria-label={label}>
        {tabs.map(([name, title]) => (
          <button
            key={name}
            type="button"
            role="tab"
            id={`tab-${name}`}
            aria-controls="tab-panel"
            aria-selected={tab === name}
            onClick={() => {
              onChoose?.();
              go(to(page, path, { ...query, tab: name }), true);
            }}
          >
            {title}
          </button>
        ))}
      </div>
      <div class={panel} role="tabpanel" id="tab-panel" aria-labelledby={`tab-${tab}`}>
        {children}
      </div>
    </>
  );
}
