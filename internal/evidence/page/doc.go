// Package page renders an evidence bundle as one HTML file, without scripts, fonts or network requests. The page is not
// itself evidence. It begins with what a reader must judge: the longest downtime, problems, accepted holds and what was
// not checked.
package page
