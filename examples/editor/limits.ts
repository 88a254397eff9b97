/** What the page and the server agree on. */

/** The channel of the only document. */
export const CHANNEL = 'notes';
/** The name of the document's `Y.Text`. */
export const TEXT = 'text';
/** At three bytes each, this many characters fit in one message of 1 MiB. */
export const TEXT_MAX = 200_000;
export const TOO_LONG = `The document would exceed ${TEXT_MAX.toLocaleString('en')} characters.`;
export const NAME_MAX = 30;
/** The colours of cursors. White text is readable on each. */
export const COLORS = ['#c2410c', '#0f766e', '#7c3aed', '#be185d', '#2563eb', '#4d7c0f'];
