// The problems of forms.

interface FieldProblem {
  /** The keys from the definition's root. */
  path: string[];
  /** Empty if the dashboard has written the message. */
  code: string;
  message: string;
  hint?: string;
  /** What the key takes, in English. */
  expected?: string;
  placeholder?: string;
  /** Of the object that has the problem. */
  kind?: string;
  name?: string;
  /** The dashboard's: the name of that object, if the form does not edit it. */
  subject?: string;
  /** The dashboard's: its place, instead of a path. */
  control?: HTMLElement;
  /** The dashboard's: its control shows the words itself. */
  isShown?: boolean;
}
interface FormKey {
  /** The dashboard's: an inline action has it from its type's connector. */
  isOfServer?: boolean;
  /** The dashboard's: it is a secret, and may refer to a stored one. */
  takesStoredSecret?: boolean;
  /** How a value must begin. */
  prefix?: string;
}
