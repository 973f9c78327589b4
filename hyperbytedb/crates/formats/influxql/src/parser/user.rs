//! Users, passwords and privileges.

use super::{ParseError, Parser, Result};
use crate::ast::{BinaryOp, CreateUser, Grant, Privilege, Statement};
use crate::token::{Keyword, Token};

impl Parser<'_> {
    /// `name WITH PASSWORD [HASH] 'text' [WITH ALL PRIVILEGES]`.
    pub(super) fn parse_create_user(&mut self) -> Result<Statement> {
        let name = self.parse_ident()?;
        self.require_before_password(Token::Word(Keyword::With))?;
        self.require_before_password(Token::Word(Keyword::Password))?;
        let is_hash = self.accept_unreserved("HASH");
        let password = self.parse_password()?;
        let admin = self.accept(Keyword::With);
        if admin {
            self.require(Keyword::All)?;
            self.require(Keyword::Privileges)?;
        }
        Ok(Statement::CreateUser(CreateUser {
            name,
            password,
            is_hash,
            admin,
        }))
    }

    /// `PASSWORD FOR name = 'text'`.
    pub(super) fn parse_set_password(&mut self) -> Result<Statement> {
        self.require(Keyword::Password)?;
        self.require(Keyword::For)?;
        let user = self.parse_ident()?;
        self.require_before_password(Token::Operator(BinaryOp::Eq))?;
        let password = self.parse_password()?;
        Ok(Statement::SetPassword { user, password })
    }

    /// Parses a password. Errors do not quote the token found instead: it may be a password without quotes or with
    /// wrong ones, and errors are logged.
    fn parse_password(&mut self) -> Result<String> {
        self.parse_string().map_err(ParseError::redacted)
    }

    /// Requires a token that precedes a password. A string found instead is probably the password, so it is redacted.
    fn require_before_password(&mut self, token: Token) -> Result<()> {
        let is_string = self.next_significant().token == Token::String;
        self.put_back();
        let result = self.require_token(token);
        result.map_err(|error| if is_string { error.redacted() } else { error })
    }

    pub(super) fn parse_grant(&mut self) -> Result<Statement> {
        self.parse_privilege_change(Keyword::To)
            .map(Statement::Grant)
    }

    pub(super) fn parse_revoke(&mut self) -> Result<Statement> {
        self.parse_privilege_change(Keyword::From)
            .map(Statement::Revoke)
    }

    /// `privilege ON database TO|FROM user`, or `ALL [PRIVILEGES] TO|FROM user` for admin rights.
    fn parse_privilege_change(&mut self, direction: Keyword) -> Result<Grant> {
        let privilege = self.parse_privilege()?;
        let is_all_privileges = privilege == Privilege::All;
        let lexeme = self.next_significant();
        let database = match lexeme.token {
            Token::Word(Keyword::On) => {
                let database = self.parse_ident()?;
                self.require(direction)?;
                Some(database)
            }
            Token::Word(word) if word == direction && is_all_privileges => None,
            _ if is_all_privileges => {
                return Err(ParseError::unexpected(&lexeme, &["ON", direction.text()]));
            }
            _ => return Err(ParseError::unexpected(&lexeme, &["ON"])),
        };
        Ok(Grant {
            privilege,
            database,
            user: self.parse_ident()?,
        })
    }

    fn parse_privilege(&mut self) -> Result<Privilege> {
        let lexeme = self.next_significant();
        match lexeme.token {
            Token::Word(Keyword::Read) => Ok(Privilege::Read),
            Token::Word(Keyword::Write) => Ok(Privilege::Write),
            Token::Word(Keyword::All) => {
                self.accept(Keyword::Privileges);
                Ok(Privilege::All)
            }
            _ => {
                let expected = ["READ", "WRITE", "ALL [PRIVILEGES]"];
                Err(ParseError::unexpected(&lexeme, &expected))
            }
        }
    }
}
