// Package stores opens a store of any kind, from an operator's URL ([Parse]) or the engine's reference ([Opener]). No
// other package knows which driver handles which kind.
//
// # URLs
//
//	file:              the journal at LoopX's default location
//	file:DIR           the Goal's journal in a folder laid out as LoopX's file-v0
//	file:FILE.json     one journal; its store-identity file is in the same folder
//	sqlite:            the database at LoopX's default location
//	sqlite:DIR         the Goal's database in a folder, under LoopX's name
//	sqlite:FILE        one database
//	postgres://...     a Goal in a server
//	nokv:WORKBENCH     a Goal in NoKV
//
// The path is the text after the colon, taken literally, without percent-decoding.
package stores
