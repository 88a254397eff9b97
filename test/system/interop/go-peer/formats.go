//go:build !gossip020

package main

// Codecs, cipher and compressor where the library has them up to v0.12.

import (
	"github.com/paularlott/gossip/codec"
	"github.com/paularlott/gossip/compression"
	"github.com/paularlott/gossip/encryption"
)

var codecs = map[string]func() codec.Serializer{
	"msgpack":     func() codec.Serializer { return codec.NewShamatonMsgpackCodec() },
	"vmihailenco": func() codec.Serializer { return codec.NewVmihailencoMsgpackCodec() },
	"msgpack-raw": func() codec.Serializer { return codec.NewHashicorpMsgpackCodec() },
	"json":        func() codec.Serializer { return codec.NewJsonCodec() },
}

func newAES() encryption.Cipher { return encryption.NewAESEncryptor() }

func newSnappy() compression.Compressor { return compression.NewSnappyCompressor() }
