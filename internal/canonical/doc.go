// Package canonical writes, checks, reads and diffs LoopX's canonical JSON.
//
// LoopX hashes, compares and stores each JSON value in a single form: the one that its TypeScript gets by parsing
// the value, sorting the keys and printing it. This package converts any valid JSON to that form (Append), checks
// that text is in it (Check, Tracker), iterates over it (Members, Elements, Skip), and computes and applies
// LoopX's authority_state_delta_v0 between two such texts (Diff, Delta.Apply).
//
// The form in short:
//
//   - no white space;
//   - keys that look like array indices (0 to 4294967294, shortest decimal)
//     come first, by number; all others follow by Unicode code point, where a
//     lone surrogate counts as its own value; a repeated key counts by its last
//     member alone;
//   - strings are raw UTF-8 except \" \\ \b \f \n \r \t, \u00xx for the other
//     controls below U+0020 and \udxxx for lone surrogates;
//   - numbers are IEEE doubles printed as ECMAScript prints them.
//
// Decoded strings (from ParseString, operation ids, the keys of Members) are WTF-8: UTF-8 in which a lone
// surrogate has its three-byte form. Byte order of such strings equals code-point order.
//
// No function keeps or modifies its input unless its comment says so. The rules were derived by running LoopX;
// testdata/fixtures/canonical contains its output.
package canonical
