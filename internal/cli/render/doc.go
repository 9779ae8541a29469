// Package render formats results and errors as tables, and as "facts", the values that --output json prints. It is not
// part of the API. It opens no file or store and makes no decision.
package render
