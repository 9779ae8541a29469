// Package page renders the HTML report of an evidence bundle. The page begins with what a reader must judge: the
// longest downtime, problems, accepted holds and what was not checked. A timeline and the details follow. It is
// one self-contained file, without scripts, fonts or network requests. It only displays the bundle's JSON
// documents, and is not itself evidence.
package page
