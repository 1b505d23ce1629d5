/** The keys that kvorum manages itself. */

export const DEPLOY_BASES = "_deploy_bases/";

/** Check for an internal key: a lock, an election, or the record of a backup, deploy, migration or mirror. */
export const isInternal = (key: string): boolean => /^_(locks|elections|backups|deploy_bases|moves|mirrors)\//.test(key);
