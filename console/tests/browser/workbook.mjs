// Builds Excel workbooks for the tests of the Write page.
import { crc32 } from 'node:zlib'

/** Little-endian numbers, each given with its size in bytes. */
function numbers(...fields) {
  return Buffer.concat(
    fields.map(([value, size]) => {
      const bytes = Buffer.alloc(size)
      bytes.writeUIntLE(value, 0, size)
      return bytes
    }),
  )
}

/** An archive without compression. */
function zip(files) {
  let body = Buffer.alloc(0)
  let directory = Buffer.alloc(0)
  for (const [name, text] of files) {
    const content = Buffer.from(text)
    const checksum = numbers([crc32(content), 4])
    const sizes = numbers([content.length, 4], [content.length, 4], [name.length, 2], [0, 2])
    const header = Buffer.concat([numbers([20, 2], [0, 6], [33, 2]), checksum, sizes])
    const place = numbers([0, 6], [0, 4], [body.length, 4])

    directory = Buffer.concat([directory, Buffer.from('PK\x01\x02\x14\0'), header, place, Buffer.from(name)])
    body = Buffer.concat([body, Buffer.from('PK\x03\x04'), header, Buffer.from(name), content])
  }

  const end = numbers([0, 4], [files.length, 2], [files.length, 2], [directory.length, 4], [body.length, 4], [0, 2])
  return Buffer.concat([body, directory, Buffer.from('PK\x05\x06'), end])
}

/** `sheets` has the rows of each sheet by its name. A cell is a number or a text. */
export function workbook(sheets) {
  const link = (id, kind, target) => `<Relationship Id="${id}" Type="x/relationships/${kind}" Target="${target}"/>`
  const cell = (value) => `<c t="${typeof value === 'number' ? 'n' : 'str'}"><v>${value}</v></c>`
  const row = (cells) => `<row>${cells.map(cell).join('')}</row>`
  const names = Object.keys(sheets)
  const links = names.map((name) => link(name, 'worksheet', `${name}.xml`))
  const entries = names.map((name) => `<sheet name="${name}" r:id="${name}"/>`)

  return zip([
    ['_rels/.rels', `<Relationships>${link('r', 'officeDocument', 'xl/workbook.xml')}</Relationships>`],
    ['xl/_rels/workbook.xml.rels', `<Relationships>${links.join('')}</Relationships>`],
    ['xl/workbook.xml', `<workbook><sheets>${entries.join('')}</sheets></workbook>`],
    ...names.map((name) => [
      `xl/${name}.xml`,
      `<worksheet><sheetData>${sheets[name].map(row).join('')}</sheetData></worksheet>`,
    ]),
  ])
}
