// Simplified Chinese, in the terms of EMQX's dashboard. The keys are the English texts.

import administration from "./zh/administration.js";
import chains from "./zh/chains.js";
import common from "./zh/common.js";
import editors from "./zh/editors.js";
import messages from "./zh/messages.js";

export default { ...administration, ...chains, ...common, ...editors, ...messages };
