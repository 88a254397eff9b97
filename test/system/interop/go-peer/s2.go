//go:build !older

package main

// S2 compression, which the library has since v0.34.

import (
	"github.com/paularlott/gossip/compression"
	"github.com/paularlott/gossip/compression/s2"
)

func init() {
	compressors["s2"] = func() compression.Compressor { return s2.New() }
}
