// A command line for golang.org/x/mod/sumdb, which does all hashing, proving and signing here.
//
//	tlog-oracle verify DIR VKEY [OLD_CHECKPOINT]   checks a tiled log, and prints its size
//	tlog-oracle create DIR SIZE                    writes a tiled log, and prints its key
//	tlog-oracle proofs SIZE                        prints the SHA-256 of all roots and proofs up to SIZE
package main

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

func main() {
	switch args := os.Args[2:]; os.Args[1] {
	case "verify":
		verify(folder(args[0]), must(note.NewVerifier(args[1])), args[2:])
	case "create":
		create(folder(args[0]), number(args[1]))
	case "proofs":
		proofs(number(args[0]))
	default:
		log.Fatal("unknown command")
	}
}

func verify(dir folder, key note.Verifier, older []string) {
	tree := open(filepath.Join(string(dir), "checkpoint"), key)
	hashes := tlog.TileHashReader(tree, dir)
	index := int64(0)
	for _, tile := range tlog.NewTiles(dir.Height(), 0, tree.N) {
		// NewTiles also lists the narrower tiles of smaller trees.
		if tile.L > 0 || tile.W < 256 && tile.N*256+int64(tile.W) != tree.N {
			continue
		}
		tile.L = -1
		for bundle := must(os.ReadFile(dir.path(tile))); len(bundle) > 0; index++ {
			end := 2 + int(binary.BigEndian.Uint16(bundle))
			proof := must(tlog.ProveRecord(tree.N, index, hashes))
			check(tlog.CheckRecord(proof, tree.N, tree.Hash, index, tlog.RecordHash(bundle[2:end])))
			bundle = bundle[end:]
		}
	}
	for _, path := range older {
		old := open(path, key)
		check(tlog.CheckTree(must(tlog.ProveTree(tree.N, old.N, hashes)), tree.N, tree.Hash, old.N, old.Hash))
	}
	fmt.Println(index)
}

func open(path string, key note.Verifier) tlog.Tree {
	lines := strings.Split(must(note.Open(must(os.ReadFile(path)), note.VerifierList(key))).Text, "\n")
	if lines[0] != key.Name() {
		log.Fatal("the checkpoint has another origin")
	}
	return tlog.Tree{N: number(lines[1]), Hash: must(tlog.ParseHash(lines[2]))}
}

func create(dir folder, size int64) {
	const origin = "example.org/log"
	hashes := grow(size)
	for _, tile := range tlog.NewTiles(dir.Height(), 0, size) {
		if tile.W < 256 && tile.N*256+int64(tile.W) != size>>(8*tile.L) {
			continue
		}
		write(dir.path(tile), must(tlog.ReadTileData(tile, hashes)))
		if tile.L == 0 {
			var bundle []byte
			for i := tile.N * 256; i < tile.N*256+int64(tile.W); i++ {
				bundle = append(binary.BigEndian.AppendUint16(bundle, uint16(len(entry(i)))), entry(i)...)
			}
			tile.L = -1
			write(dir.path(tile), bundle)
		}
	}
	secret, public, err := note.GenerateKey(rand.Reader, origin)
	check(err)
	text := fmt.Sprintf("%s\n%d\n%s\nan extension\n", origin, size, must(tlog.TreeHash(size, hashes)))
	signed := must(note.Sign(&note.Note{Text: text}, must(note.NewSigner(secret))))
	write(filepath.Join(string(dir), "checkpoint"), signed)
	fmt.Println(public)
}

func proofs(largest int64) {
	hashes, digest := grow(largest), sha256.New()
	for size := int64(1); size <= largest; size++ {
		all := []tlog.Hash{must(tlog.TreeHash(size, hashes))}
		for i := int64(0); i < size; i++ {
			all = append(all, must(tlog.ProveRecord(size, i, hashes))...)
			all = append(all, must(tlog.ProveTree(size, i+1, hashes))...)
		}
		for _, hash := range all {
			digest.Write(hash[:])
		}
	}
	fmt.Printf("%x\n", digest.Sum(nil))
}

// grow returns the hashes of a log whose entries are their indices in decimal.
func grow(size int64) tlog.HashReader {
	var stored []tlog.Hash
	reader := tlog.HashReaderFunc(func(indices []int64) (hashes []tlog.Hash, _ error) {
		for _, index := range indices {
			hashes = append(hashes, stored[index])
		}
		return hashes, nil
	})
	for i := int64(0); i < size; i++ {
		stored = append(stored, must(tlog.StoredHashes(i, entry(i), reader))...)
	}
	return reader
}

func entry(index int64) []byte { return strconv.AppendInt(nil, index, 10) }

// folder is a tlog.TileReader.
type folder string

func (folder) Height() int                     { return 8 }
func (folder) SaveTiles([]tlog.Tile, [][]byte) {}

func (dir folder) ReadTiles(tiles []tlog.Tile) (data [][]byte, _ error) {
	for _, tile := range tiles {
		data = append(data, must(os.ReadFile(dir.path(tile))))
	}
	return data, nil
}

// path converts Go's path into that of C2SP, which has no height and calls level -1 "entries".
func (dir folder) path(tile tlog.Tile) string {
	return filepath.Join(string(dir), strings.NewReplacer("tile/8/", "tile/", "data", "entries").Replace(tile.Path()))
}

func write(path string, content []byte) {
	check(os.MkdirAll(filepath.Dir(path), 0o755))
	check(os.WriteFile(path, content, 0o644))
}

func number(text string) int64 { return must(strconv.ParseInt(text, 10, 64)) }

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
