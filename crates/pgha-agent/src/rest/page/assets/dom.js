// Builds elements. Strings always become text nodes, so names and error messages are never parsed as HTML.

/** Creates "tag.class1.class2". Children that are null, undefined or false are skipped. */
export function el(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag);
  if (classes.length) element.className = classes.join(" ");
  element.append(...children.flat().filter((child) => child != null && child !== false));
  return element;
}

/** Sets data attributes, which the style sheets select on. */
export function withData(element, data) {
  Object.assign(element.dataset, data);
  return element;
}

const LEVELS = {
  ok: ["✓", "OK"],
  unknown: ["?", "Unknown"],
  busy: ["↻", "In progress"],
  warning: ["!", "Warning"],
  critical: ["✕", "Critical"],
};

export const symbol = (level) => LEVELS[level][0];

/** Each level has its own symbol and label, so none depends on color. */
export function icon(level) {
  const element = withData(el("span.icon", symbol(level)), { level });
  element.setAttribute("role", "img");
  element.setAttribute("aria-label", LEVELS[level][1]);
  return element;
}

/** Shows `commands` in a message as code. */
export function withCode(text) {
  return text.split("`").map((part, index) => (index % 2 ? el("code", part) : part));
}

export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** Makes these the children of the element with that ID. */
export function show(id, ...children) {
  patchChildren(document.getElementById(id), el("div", ...children));
}

// Touches only what differs, so that an update keeps the scroll position and selected text.
function patchChildren(current, wanted) {
  const nodes = [...wanted.childNodes];
  nodes.forEach((node, index) => {
    const old = current.childNodes[index];
    if (!old) current.append(node);
    else if (old.isEqualNode(node)) return;
    else if (old.hasChildNodes() && old.cloneNode().isEqualNode(node.cloneNode())) patchChildren(old, node);
    else old.replaceWith(node);
  });
  while (current.childNodes.length > nodes.length) current.lastChild.remove();
}
