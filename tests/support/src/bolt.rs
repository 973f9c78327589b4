//! Writes Bolt files, as InfluxDB 2.x keeps its schema in one. Pages are small, so that few rows already need branches,
//! several levels and overflow pages.

use std::collections::BTreeMap;

pub const PAGE_BYTES: usize = 512;
const ENTRIES_PER_PAGE: usize = 4;

/// The rows of each table.
pub type Tables = BTreeMap<String, BTreeMap<Vec<u8>, Vec<u8>>>;

/// The tables that every InfluxDB 2.x has, still empty.
#[must_use]
pub fn influxdb_tables() -> Tables {
    let names = "organizationsv1 bucketsv1 usersv1 userspasswordv1 userresourcemappingsv1 authorizationsv1 \
                 legacy/authorizationsv1 legacy/authorizationPasswordv1 dbrpv1 dbrpdefaultv1 tasksv1 v1_tsm1_metadata";
    let names = names.split_whitespace();
    names.map(|name| (name.into(), BTreeMap::new())).collect()
}

/// A file whose first header is that of an empty file, and whose second one has the tables.
#[must_use]
pub fn encode(tables: &Tables) -> Vec<u8> {
    let mut file = vec![0; 2 * PAGE_BYTES];
    let empty_root = append_tree(&mut file, &[], 1);
    let mut entries = Vec::new();
    for (name, rows) in tables {
        let rows: Vec<_> = rows.clone().into_iter().collect();
        let value = if rows.len() < ENTRIES_PER_PAGE {
            [vec![0; 16], leaf(&rows, 0)].concat()
        } else {
            let root = append_tree(&mut file, &rows, 0);
            [root, 0].map(u64::to_le_bytes).concat()
        };
        entries.push((name.clone().into_bytes(), value));
    }
    let root = append_tree(&mut file, &entries, 1);
    let page_count = (file.len() / PAGE_BYTES) as u64;
    for (index, root) in [empty_root, root].into_iter().enumerate() {
        let numbers = [0xED0C_DAED, 2, PAGE_BYTES as u32, 0].map(u32::to_le_bytes);
        let pages = [root, 0, 0, page_count, index as u64].map(u64::to_le_bytes);
        let mut header = [numbers.concat(), pages.concat()].concat();
        let mut checksum = 0xcbf2_9ce4_8422_2325_u64;
        for byte in &header {
            checksum = (checksum ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        }
        header.extend(checksum.to_le_bytes());
        file[index * PAGE_BYTES + 16..][..header.len()].copy_from_slice(&header);
    }
    file
}

/// Returns the root page.
fn append_tree(file: &mut Vec<u8>, rows: &[(Vec<u8>, Vec<u8>)], flags: u32) -> u64 {
    let mut page = if rows.len() <= ENTRIES_PER_PAGE {
        leaf(rows, flags)
    } else {
        let parts = rows.chunks(rows.len().div_ceil(ENTRIES_PER_PAGE));
        let mut page = page_header(1, parts.len());
        // The keys of a branch only guide searches, so they are left empty.
        for part in parts {
            page.extend(
                [0, append_tree(file, part, flags)]
                    .map(u64::to_le_bytes)
                    .concat(),
            );
        }
        page
    };
    let (id, count) = (file.len() / PAGE_BYTES, page.len().div_ceil(PAGE_BYTES));
    page[..8].copy_from_slice(&(id as u64).to_le_bytes());
    page[12..16].copy_from_slice(&(count as u32 - 1).to_le_bytes());
    page.resize(count * PAGE_BYTES, 0);
    file.extend(page);
    id as u64
}

fn leaf(rows: &[(Vec<u8>, Vec<u8>)], flags: u32) -> Vec<u8> {
    let (mut page, mut content) = (page_header(2, rows.len()), Vec::<u8>::new());
    for (index, (key, value)) in rows.iter().enumerate() {
        let offset = 16 * (rows.len() - index) + content.len();
        let entry = [flags, offset as u32, key.len() as u32, value.len() as u32];
        page.extend(entry.map(u32::to_le_bytes).concat());
        content.extend(key.iter().chain(value));
    }
    [page, content].concat()
}

fn page_header(kind: u16, count: usize) -> Vec<u8> {
    let fields = [0, 0, 0, 0, kind, count as u16, 0, 0];
    fields.map(u16::to_le_bytes).concat()
}
