// Command notices prints the licence notices of everything that is linked into a program on any of the given
// platforms.
//
//	notices PACKAGE OS/ARCH...
package main

import (
	"context"
	"log"
	"os"
)

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: notices PACKAGE OS/ARCH...")
	}
	text, err := collectNotices(context.Background(), os.Args[1], os.Args[2:])
	if err == nil {
		_, err = os.Stdout.Write(text)
	}
	if err != nil {
		log.Fatal(err)
	}
}
