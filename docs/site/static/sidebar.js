// Scrolls the navigation to the current page. scrollIntoView() could move the page as well.
addEventListener("DOMContentLoaded", () => {
  const link = document.querySelector(".sidebar-tree .current-page > a");
  if (!link) return;
  const menu = link.closest(".sidebar-scroll");
  const [inner, outer] = [link.getBoundingClientRect(), menu.getBoundingClientRect()];
  if (inner.bottom > Math.min(outer.bottom, innerHeight)) {
    menu.scrollTo({ top: menu.scrollTop + inner.top - outer.top - outer.height / 2, behavior: "instant" });
  }
});
