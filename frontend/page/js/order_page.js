// Shows the books that were suggested for an order on its own page.

import { $ } from "./messages.js";
import { showSuggested } from "./recommendations.js";

showSuggested(JSON.parse($("suggested").dataset.books));
