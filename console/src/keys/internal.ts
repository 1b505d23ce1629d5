/** The keys that kvorum manages itself. */

/** Check for an internal key: a lock, an election, or the record of a backup, migration or mirror. */
export const isInternal = (key: string): boolean => /^_(locks|elections|backups|moves|mirrors)\//.test(key);
