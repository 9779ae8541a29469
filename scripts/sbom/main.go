// Command sbom writes the CycloneDX bill of materials of a Go program. GoReleaser calls it:
//
//	sbom PROGRAM DOCUMENT
package main

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"log"
	"os"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: sbom PROGRAM DOCUMENT")
	}
	if err := writeBillOfMaterials(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func writeBillOfMaterials(program, document string) error {
	binary, err := os.ReadFile(program)
	if err != nil {
		return err
	}
	info, err := buildinfo.Read(bytes.NewReader(binary))
	if err != nil {
		return err
	}
	bill, err := billOfMaterials(info, sha256.Sum256(binary))
	if err != nil {
		return err
	}
	return os.WriteFile(document, bill, 0o644)
}
