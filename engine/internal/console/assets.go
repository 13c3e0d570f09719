// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"path"
	"strings"
	"sync"
	"text/template"
)

//go:generate ../../../scripts/uplot.sh

//go:embed assets
var assetFiles embed.FS

//go:embed app.html
var appTemplate string

const assetPath = "/ui/assets/"

// asset is a static file that pages load. Its URL contains a hash of its content.
type asset struct {
	name string // path below assets/
	url  string
	mime string
	body []byte
}

// mimeTypes lists the file types that are served. Other files are not served.
var mimeTypes = map[string]string{
	".css": "text/css; charset=utf-8",
	".js":  "text/javascript; charset=utf-8",
	".svg": "image/svg+xml",
}

// assetIndex has the assets by name and by URL path.
type assetIndex struct{ byName, byURL map[string]*asset }

var assets = sync.OnceValue(loadAssets)

func loadAssets() assetIndex {
	byName, byURL := make(map[string]*asset), make(map[string]*asset)
	err := fs.WalkDir(assetFiles, "assets", func(file string, d fs.DirEntry, err error) error {
		mime := mimeTypes[path.Ext(file)]
		if err != nil || d.IsDir() || mime == "" {
			return err
		}
		body, err := assetFiles.ReadFile(file)
		if err != nil {
			return err
		}
		sum := sha256.Sum256(body)
		a := &asset{name: strings.TrimPrefix(file, "assets/"), mime: mime, body: body}
		ext := path.Ext(file)
		a.url = assetPath + strings.TrimSuffix(path.Base(file), ext) + "." + hex.EncodeToString(sum[:8]) + ext
		byName[a.name], byURL[a.url] = a, a
		return nil
	})
	if err != nil {
		panic(err) // the files are part of the binary
	}
	return assetIndex{byName, byURL}
}

// appPage returns the application's only page, with the URLs of the assets.
var appPage = sync.OnceValue(func() []byte {
	var b bytes.Buffer
	url := func(name string) string { return assets().byName[name].url }
	if err := template.Must(template.New("").Funcs(template.FuncMap{"asset": url}).Parse(appTemplate)).Execute(&b, nil); err != nil {
		panic(err) // the files are part of the binary
	}
	return b.Bytes()
})
