// Package human words quantities, durations, lists and labels for people, and makes users' text safe for a terminal.
package human
