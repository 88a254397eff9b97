/** Helpers that build elements. Strings always become text nodes, and are never parsed as HTML. */

/** Returns the element with an id that the page is known to have. */
export const at = <T extends Element = HTMLElement>(id: string): T => document.getElementById(id) as unknown as T;

/** Creates an HTML element. */
export function element<K extends keyof HTMLElementTagNameMap>(
  name: K,
  className: string,
  ...children: (Node | string)[]
): HTMLElementTagNameMap[K] {
  const created = document.createElement(name);
  if (className) created.className = className;
  created.append(...children);
  return created;
}

/** Creates an SVG element. */
export function make(name: string, attributes: Record<string, string>, ...children: (Node | string)[]): SVGElement {
  const created = document.createElementNS('http://www.w3.org/2000/svg', name);
  for (const [key, value] of Object.entries(attributes)) created.setAttribute(key, value);
  created.append(...children);
  return created;
}

/** Sets numeric attributes of an SVG element. */
export function set(target: SVGElement, attributes: Record<string, number>): void {
  for (const [key, value] of Object.entries(attributes)) target.setAttribute(key, value.toFixed(1));
}

/** Creates an icon from a sign in shapes.svg. */
export const sign = (name: string): SVGElement =>
  make(
    'svg',
    { class: 'icon', viewBox: '-11 -11 22 22', 'aria-hidden': 'true' },
    make('use', { href: `#sign-${name}` }),
  );

/** Changes text only if it differs, so that screen readers do not announce it again. */
export function write(target: Element, text: string): void {
  if (target.textContent !== text) target.textContent = text;
}

/** Replaces only the children that differ, so that selected text survives a refresh. */
export function fill(parent: Element, children: readonly Element[]): void {
  for (const [i, child] of children.entries()) {
    const before = parent.children[i];
    if (!before) parent.append(child);
    else if (!before.isEqualNode(child)) before.replaceWith(child);
  }
  while (parent.children.length > children.length) parent.lastElementChild?.remove();
}
