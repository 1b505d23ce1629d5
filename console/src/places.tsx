/** Links to the keys and prefixes that a user with limited permissions may read. */

import { visible } from "./format.ts";
import { Icon } from "./icons.tsx";
import { folderOf } from "./keys/create.tsx";
import { to } from "./route.ts";
import { type Permission, readable } from "./session.ts";

interface Place {
  name: string;
  /** True for a single key, false for a prefix. */
  isKey: boolean;
}

function placeOf({ key, prefix, start }: Permission): Place {
  return { name: key ?? prefix ?? start ?? "", isKey: key !== undefined };
}

export function Places({ address }: { address: (place: Place) => string }) {
  const places = readable.value.map(placeOf);
  return (
    <>
      <p class="found">{places.length ? "You have access to these keys and folders:" : "You do not have permission to read any keys."}</p>
      <ul class="hits">
        {places.map((place) => (
          <li key={place.name}>
            <a href={address(place)}>
              <Icon name={place.isKey ? "file" : "folder"} size={16} />
              <bdi>{visible(place.name)}</bdi>
            </a>
          </li>
        ))}
      </ul>
    </>
  );
}

export const inKeys = ({ name, isKey }: Place): string =>
  isKey ? to("keys", folderOf(name), { key: name }) : to("keys", name);

export const inLive = ({ name }: Place): string => to("live", "", { prefix: name });
