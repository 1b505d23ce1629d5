/** The sign-in dialog and the sign-out button. */

import { useSignal } from "@preact/signals";

import { HttpError } from "./api.ts";
import { Dialog } from "./dialog.tsx";
import { visible } from "./format.ts";
import { Problem } from "./problem.tsx";
import { runbookAddress } from "./runbook.tsx";
import { isSigningIn, me, needsSignIn, sessionEnd, signIn, signInReason, signOut } from "./session.ts";
import { cluster, pollNow } from "./status.ts";
import { failure } from "./texts.ts";

/** The dialog opens over the current page, so unsaved edits survive an expired session. */
export function SignIn() {
  const user = useSignal("");
  const secret = useSignal("");
  const byToken = useSignal(false);
  const problem = useSignal("");
  const isLeaderless = useSignal(false);
  const isBusy = useSignal(false);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    isBusy.value = true;
    problem.value = "";
    isLeaderless.value = false;
    try {
      await signIn(byToken.value ? { token: secret.value.trim() } : { user: user.value.trim(), password: secret.value });
      void pollNow();
    } catch (error) {
      const isWrong = error instanceof HttpError && error.status === 401;
      const wrong = byToken.value ? "This token is invalid, expired or revoked." : "Incorrect user name or password.";
      if (error instanceof HttpError && error.isLeaderless) isLeaderless.value = true;
      else problem.value = isWrong ? wrong : failure(error);
    }
    secret.value = "";
    isBusy.value = false;
  };
  const switchMethod = (): void => {
    byToken.value = !byToken.value;
    secret.value = problem.value = "";
  };
  return (
    <Dialog title="Sign in" onClose={() => (isSigningIn.value = false)}>
      <form class="sheet-form" onSubmit={(event) => void submit(event)}>
        {sessionEnd.value && <p role="status">{sessionEnd.value}</p>}
        {!byToken.value && (
          <label class="field">
            User
            <input
              required
              name="user"
              autocomplete="username"
              autocapitalize="off"
              value={user.value}
              onInput={(event) => (user.value = event.currentTarget.value)}
            />
          </label>
        )}
        <label class="field">
          {byToken.value ? "Token" : "Password"}
          <input
            required
            type="password"
            name={byToken.value ? "token" : "password"}
            autocomplete={byToken.value ? "off" : "current-password"}
            value={secret.value}
            onInput={(event) => (secret.value = event.currentTarget.value)}
          />
        </label>
        <Problem text={problem.value || signInReason.value} />
        {isLeaderless.value && (
          <p class="problem" role="alert">
            Signing in needs a leader, and this node has none. Run <code>kvorum status</code> to see which nodes are down, and
            follow the <a href={runbookAddress("docs/runbooks/no-leader.md")}>runbook</a>.
          </p>
        )}
        <div class="buttons">
          <button class="main" disabled={isBusy.value}>
            {isBusy.value ? "Signing in…" : "Sign in"}
          </button>
          <button type="button" onClick={switchMethod}>
            {byToken.value ? "Use a password" : "Use a token"}
          </button>
        </div>
      </form>
    </Dialog>
  );
}

/**
 * The current user and a button to sign in or out. Hidden while authentication is disabled. A page
 * that was loaded without a leader knows only whether it has a user.
 */
export function Account() {
  const problem = useSignal("");
  const isBusy = useSignal(false);
  const who = me.value;
  const isOffered = who ? who.mode !== "off" : cluster.value?.isAuthenticated;
  if (!isOffered || needsSignIn.value) return null;
  if (who && who.user === undefined) {
    return (
      <p>
        <button type="button" class="link" onClick={() => (isSigningIn.value = true)}>
          Sign in
        </button>
      </p>
    );
  }
  const leave = (): void => {
    problem.value = "";
    isBusy.value = true;
    signOut()
      .catch((error: unknown) => (problem.value = failure(error)))
      .finally(() => (isBusy.value = false));
  };
  return (
    <>
      <p class="account">
        <bdi>{visible(who?.user ?? "")}</bdi>{" "}
        <button type="button" class="link" disabled={isBusy.value} onClick={leave}>
          {isBusy.value ? "Signing out…" : "Sign out"}
        </button>
      </p>
      <Problem text={problem.value} />
    </>
  );
}
