// The theme follows the system until the user switches it. Switching back follows the system again.

const THEME_KEY = "kith-theme";
const system = matchMedia("(prefers-color-scheme: dark)");
const systemTheme = () => (system.matches ? "dark" : "light");

function applyTheme(): void {
  document.documentElement.dataset.theme = localStorage.getItem(THEME_KEY) ?? systemTheme();
}

export function startTheme(): void {
  system.addEventListener("change", applyTheme);
  applyTheme();
}

export function switchTheme(): void {
  const wanted = document.documentElement.dataset.theme === "dark" ? "light" : "dark";
  if (wanted === systemTheme()) localStorage.removeItem(THEME_KEY);
  else localStorage.setItem(THEME_KEY, wanted);
  applyTheme();
}
