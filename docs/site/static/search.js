// Ranks search results. Sphinx loads this file after its own search code, which gives the same score to every page that
// has any of the words in any heading.

// A score is multiplied by the weight of the first prefix that the page's path has.
const WEIGHTS = [
  ["docs/operate/troubleshooting", 1.2], // where to look for the text of an error
  ["docs/", 1],
  ["specs/decisions/", 0.02], // below every result from the manual
  ["specs/", 0.39], // its title ranks below a heading of the manual, and its headings above the manual's text
  ["README", 0.6],
  ["SECURITY", 0.6],
  ["helm/", 0.6],
  ["", 0.2],
];
// A specification often has the same title as a page of the manual, so its result is labelled.
const LABELS = [
  ["specs/decisions/", "Decision: "],
  ["specs/", "Specification: "],
  ["", ""],
];
const IN_TEXT_MAX = 8;
const IN_HEADING = 20;
const IN_TITLE = 40;

const stemsOf = (text) =>
  splitQuery(text.toLowerCase())
    .filter((word) => !stopwords.has(word))
    .map((word) => new Stemmer().stemWord(word));

// Maps each page to its best heading among those that have all words of the query. A shorter heading is better.
const findHeadings = () => {
  const wanted = stemsOf(new URLSearchParams(location.search).get("q"));
  const best = new Map();
  for (const [heading, places] of Object.entries(Search._index.alltitles)) {
    const stems = stemsOf(heading);
    if (!wanted.length || !wanted.every((stem) => stems.includes(stem))) continue;
    for (const [number, id] of places) {
      const page = Search._index.docnames[number];
      const score = (id ? IN_HEADING : IN_TITLE) + (10 * wanted.length) / stems.length;
      const title = Search._index.titles[number] + (id ? ` > ${heading}` : "");
      if (score > (best.get(page)?.score ?? 0)) best.set(page, { score, title, anchor: id ? `#${id}` : "" });
    }
  }
  return best;
};

let headings;
Scorer.score = (result) => {
  const [page, , , , score] = result;
  const found = (headings ??= findHeadings()).get(page);
  if (found) [result[1], result[2]] = [found.title, found.anchor]; // Sphinx then drops the page's duplicate results
  const forPage = (table) => table.find(([prefix]) => page.startsWith(prefix))[1];
  result[1] = forPage(LABELS) + result[1];
  return (found?.score ?? Math.min(score, IN_TEXT_MAX)) * forPage(WEIGHTS);
};

// Sphinx uses an anchor as a CSS selector, which fails if it begins with a digit, as those of the changelog do.
const htmlToText = Search.htmlToText;
Search.htmlToText = (html, anchor) => htmlToText(html, anchor && `#${CSS.escape(anchor.slice(1))}`);

// An excerpt needs a request for the page, which browsers refuse for file:// addresses.
if (location.protocol === "file:") DOCUMENTATION_OPTIONS.SHOW_SEARCH_SUMMARY = false;
