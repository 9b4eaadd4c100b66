// The weights are Sphinx's own, except that a heading with the whole query ranks above pages with its words.
var Scorer = {
  score: ([_page, _title, anchor, _description, score]) => (anchor ? score + 15 : score),
  objNameMatch: 11,
  objPartialMatch: 6,
  objPrio: { 0: 15, 1: 5, 2: -5 },
  objPrioDefault: 0,
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,
};
