//go:build gossip020

package main

// Codecs, cipher and compressor where the library has them since v0.20.

import (
	"github.com/paularlott/gossip/codec"
	"github.com/paularlott/gossip/codec/hashicorp"
	"github.com/paularlott/gossip/codec/shamaton"
	"github.com/paularlott/gossip/codec/vmihailenco"
	"github.com/paularlott/gossip/compression"
	"github.com/paularlott/gossip/compression/snappy"
	"github.com/paularlott/gossip/encryption"
	"github.com/paularlott/gossip/encryption/aes"
)

var codecs = map[string]func() codec.Serializer{
	"msgpack":     func() codec.Serializer { return shamaton.New() },
	"vmihailenco": func() codec.Serializer { return vmihailenco.New() },
	"msgpack-raw": func() codec.Serializer { return hashicorp.New() },
	"json":        func() codec.Serializer { return codec.NewJSONCodec() },
}

func newAES() encryption.Cipher { return aes.New() }

func newSnappy() compression.Compressor { return snappy.New() }
