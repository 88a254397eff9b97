/** Finds an element of index.html. */
export function find<Tag extends keyof HTMLElementTagNameMap>(tag: Tag, id: string): HTMLElementTagNameMap[Tag] {
  const found = document.getElementsByTagName(tag).namedItem(id);
  if (!found) throw new Error(`the page has no ${tag}#${id}`);
  return found;
}

/** A list item with a name in its own colour. Neither argument is read as HTML. */
export function item(name: string, text = ''): HTMLLIElement {
  const element = document.createElement('li');
  element.append(Object.assign(document.createElement('b'), { textContent: name }), ' ', text);
  const hue = [...name].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0) * 47) % 360, 0);
  element.style.setProperty('--hue', String(hue));
  return element;
}

/** An event handler that shows the action's error. */
export function handler(action: () => Promise<unknown>): (event?: Event) => void {
  return (event) => {
    event?.preventDefault();
    const alert = find('p', 'error');
    alert.textContent = '';
    action().catch((error: Error) => alert.replaceChildren(error.message));
  };
}
