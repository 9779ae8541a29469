// Package position says where a Goal stands and every way on from there, and can do nothing else:
// it is given facts and opens no file. [Locate] makes a [Position] of the record of a migration
// and of what was seen of LoopX's selector, its writer fence and both stores; [Position.Ways] are
// the commands that lead on, the best one first. Every next line that the program prints comes
// from here, and so does the table in docs/states.md.
package position
