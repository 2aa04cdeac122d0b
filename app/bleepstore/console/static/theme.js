// Applies the chosen theme before the page is drawn. Without a choice, the system's applies.

document.documentElement.dataset.theme = localStorage.getItem("bleepstore-theme") ?? "";

document.addEventListener("click", (event) => {
  if (!event.target.closest("[data-theme-switch]")) return;
  const root = document.documentElement.dataset;
  const isDark = root.theme ? root.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  root.theme = isDark ? "light" : "dark";
  localStorage.setItem("bleepstore-theme", root.theme);
});
