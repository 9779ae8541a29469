package main

import (
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"runtime/debug"
)

// component is one entry of a bill of materials in CycloneDX 1.6.
type component struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Version string `json:"version"`
	PURL    string `json:"purl"`
	Hashes  []hash `json:"hashes,omitempty"`
}

type hash struct {
	Algorithm string `json:"alg"`
	Content   string `json:"content"`
}

// billOfMaterials lists the modules and the Go release that are linked into a program. The document has no serial
// number and no timestamp, so that it is reproducible.
func billOfMaterials(info *buildinfo.BuildInfo, sum [32]byte) ([]byte, error) {
	type metadata struct {
		Component component `json:"component"`
	}
	bill := struct {
		Format     string      `json:"bomFormat"`
		Spec       string      `json:"specVersion"`
		Version    int         `json:"version"`
		Metadata   metadata    `json:"metadata"`
		Components []component `json:"components"`
	}{Format: "CycloneDX", Spec: "1.6", Version: 1}
	bill.Metadata.Component = moduleComponent("application", info.Main)
	bill.Metadata.Component.Hashes = []hash{{"SHA-256", fmt.Sprintf("%x", sum)}}
	bill.Components = []component{moduleComponent("library", debug.Module{Path: "std", Version: info.GoVersion[len("go"):]})}
	for _, m := range info.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		bill.Components = append(bill.Components, moduleComponent("library", *m))
	}
	text, err := json.MarshalIndent(bill, "", "  ")
	return append(text, '\n'), err
}

func moduleComponent(kind string, m debug.Module) component {
	return component{Type: kind, Name: m.Path, Version: m.Version, PURL: "pkg:golang/" + m.Path + "@" + m.Version}
}
