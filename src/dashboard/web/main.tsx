import { render } from "preact";
import { useEffect, useState } from "preact/hooks";
import { LOGIN_CHANGED, logIn, logOut, messageOf, token } from "./api";
import { onEvent } from "./poll";
import { Shell } from "./shell";
import { startTheme } from "./theme";
import { Note, Sentence } from "./widgets";
import "./style.css";

function linkInAddress(): string | undefined {
  return /^#login=(\w+)$/.exec(location.hash)?.[1];
}

function LoginHelp({ problem }: { problem: string }) {
  return (
    <main class="login card">
      <img src="ui/assets/icon.svg" alt="" />
      <h1>Log in to kith</h1>
      <div role="alert">
        {problem && (
          <Note tone="warn">
            <Sentence text={problem} />
          </Note>
        )}
      </div>
      <p>Run this on the host that serves this page, and open the link that it prints:</p>
      <pre>kith ui --url {location.origin + location.pathname.replace(/\/$/, "")}</pre>
    </main>
  );
}

function App() {
  const [login, setLogin] = useState(token);
  const [redeeming, setRedeeming] = useState(!!linkInAddress());
  const [problem, setProblem] = useState("");

  useEffect(() => {
    const refresh = () => {
      setLogin(token());
      setProblem(token() ? "" : "Your login has ended.");
    };
    const redeem = async () => {
      const link = linkInAddress();
      if (!link) return;
      history.replaceState(null, "", "#/");
      setRedeeming(true);
      await logIn(link).catch((error) => setProblem(`Could not log in: ${messageOf(error)}`));
      setRedeeming(false);
    };
    const undo = [
      onEvent(window, LOGIN_CHANGED, refresh),
      onEvent(window, "storage", () => setLogin(token())),
      onEvent(window, "hashchange", redeem),
    ];
    redeem();
    return () => {
      for (const step of undo) step();
    };
  }, []);

  useEffect(() => {
    if (!login) document.title = "Log in · kith";
  }, [login]);

  const leave = () =>
    logOut().catch((error) =>
      setProblem(`This browser is logged out, but the login was not revoked: ${messageOf(error)}`),
    );
  if (redeeming) return null;
  return login ? <Shell key={login} onLogOut={leave} /> : <LoginHelp problem={problem} />;
}

startTheme();
render(<App />, document.body.appendChild(document.createElement("div")));
