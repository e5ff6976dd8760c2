// Orders the boxes. Only the definitions decide the order, so that nothing moves when a rate or a verdict changes.

/**
 * The rules that share inputs or actions form a group. A group is followed by those that its republishes feed.
 * @param {FlowBox[]} boxes
 * @returns {FlowBox[][]} a box without any rule is a group of its own
 */
function groups(boxes) {
  const shown = new Set(boxes);
  const unplaced = new Set(boxes);
  /** @type {FlowBox[][]} */
  const result = [];
  const isFed = (/** @type {FlowBox} */ box) =>
    box.column === "rule" && box.previous.some((input) => input.previous.some((action) => shown.has(action)));
  const rules = boxes.filter(({ column }) => column === "rule");
  const pending = [...rules.filter((rule) => !isFed(rule)), ...rules, ...boxes].reverse();
  for (let start = pending.pop(); start; start = pending.pop()) {
    if (!unplaced.delete(start)) continue;
    const group = [start];
    for (const box of group) {
      const neighbours = [...(box.column === "input" ? [] : box.previous), ...(box.column === "action" ? [] : box.next)];
      group.push(...neighbours.filter((other) => unplaced.delete(other)));
    }
    result.push(group);
    const fed = group.flatMap((box) => (box.column === "action" ? box.next : []));
    // An input that everything feeds, such as an archive's `#`, stays at the end.
    pending.push(...fed.filter((input) => input.previous.length <= 2).reverse());
  }
  return result;
}

/**
 * Each rule comes after its inputs and before its actions. The style sheet puts them in columns, or indents them.
 * @param {FlowBox[]} boxes those to show
 * @param {boolean} repeats whether each rule gets its own copy of a shared box, so that all edges are short
 * @returns {FlowLayout}
 */
export function arrange(boxes, repeats) {
  const shown = new Set(boxes);
  /** @type {FlowLayout} */
  const layout = { places: [], edges: [] };
  /** @type {Map<FlowBox, FlowPlace>} */
  const latest = new Map();
  let isFirstOfGroup = false;
  /** @type {(box: FlowBox, copyFor?: FlowBox | false) => FlowPlace} */
  const place = (box, copyFor) => {
    const known = latest.get(box);
    if (known && !copyFor) return known;
    const added = { key: known && copyFor ? `${box.id} ${copyFor.id}` : box.id, box, isFirstOfGroup };
    isFirstOfGroup = false;
    layout.places.push(added);
    latest.set(box, added);
    return added;
  };
  for (const group of groups(boxes)) {
    isFirstOfGroup = true;
    let lastInputs = "";
    for (const rule of group.filter(({ column }) => column === "rule")) {
      const inputs = rule.previous.filter((box) => shown.has(box));
      const ids = inputs.map(({ id }) => id).join("\n");
      const before = inputs.map((box) => place(box, repeats && ids !== lastInputs && rule));
      lastInputs = ids;
      const own = place(rule);
      const after = rule.next.filter((box) => shown.has(box)).map((box) => place(box, repeats && rule));
      layout.edges.push(...before.map((from) => ({ from, to: own })), ...after.map((to) => ({ from: own, to })));
    }
    for (const box of group) place(box);
  }
  for (const from of layout.places.filter(({ box }) => box.column === "action")) {
    layout.edges.push(...from.box.next.flatMap((box) => latest.get(box) ?? []).map((to) => ({ from, to })));
  }
  return layout;
}
