import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Refusal } from "./api";
import { Note, Sentence } from "./widgets";

type Props = {
  title: string;
  /** The confirming button's label. */
  verb: string;
  /** While the user has not seen all that the action would do. */
  disabled?: boolean;
  /** The new state, after a refusal because of it. */
  news?: string | false;
  /** The dialog closes when this succeeds, and shows its error otherwise. */
  run: (form: FormData) => Promise<unknown>;
  onClose: () => void;
  children: ComponentChildren;
};

/** Asks before an action. The browser's modal dialog keeps the focus inside, and closes on Escape. */
export function Confirm({ title, verb, disabled, news, run, onClose, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState("");
  useLayoutEffect(() => dialog.current?.showModal(), []);

  const submit = async (form: HTMLFormElement) => {
    setBusy(true);
    try {
      await run(new FormData(form));
      dialog.current?.close();
    } catch (thrown) {
      setError(
        thrown instanceof Refusal ? thrown.message : "The agent did not answer. The change may still have been made.",
      );
      setBusy(false);
    }
  };
  return (
    <dialog
      ref={dialog}
      aria-labelledby="dialog-title"
      onClose={onClose}
      onCancel={(event) => busy && event.preventDefault()}
    >
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (!busy && !disabled) submit(event.currentTarget);
        }}
      >
        <h2 id="dialog-title">{title}</h2>
        {children}
        <div role="alert">
          {error && (
            <Note tone="bad">
              <Sentence text={error} />
              {news && <p>{news}</p>}
            </Note>
          )}
        </div>
        <footer>
          <button type="button" disabled={busy} onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button type="submit" class="primary" disabled={disabled} aria-busy={busy}>
            {verb}
          </button>
        </footer>
      </form>
    </dialog>
  );
}
