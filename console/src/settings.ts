/** Preferences of this browser. They also work when local storage is disabled. */

import { effect, signal } from "@preact/signals";

export type Theme = "" | "light" | "dark";

function kept(name: string): string {
  try {
    return localStorage.getItem(`kvorum-${name}`) ?? "";
  } catch {
    return ""; // local storage is disabled
  }
}

function keep(name: string, value: string): void {
  try {
    localStorage.setItem(`kvorum-${name}`, value);
  } catch {
    // Without local storage, the setting lasts until the page is closed.
  }
}

export const theme = signal(kept("theme") as Theme);
export const hasShortcuts = signal(kept("shortcuts") !== "off");

effect(() => {
  if (theme.value) document.documentElement.dataset.theme = theme.value;
  else delete document.documentElement.dataset.theme;
  keep("theme", theme.value);
});

effect(() => keep("shortcuts", hasShortcuts.value ? "" : "off"));
