# SPDX-License-Identifier: MIT
# One static library per module; a module links only to modules below it (tests/house/include_direction.py checks the includes).
# The sub-folders of a module are part of its library.
set(generated ${CMAKE_CURRENT_BINARY_DIR}/generated)
klock_embed_scripts(${CMAKE_CURRENT_SOURCE_DIR}/store/redis/scripts ${generated}/store/redis/schema)
klock_embed_completions(${PROJECT_SOURCE_DIR}/completions ${generated}/cli/completion_scripts.hpp)
file(CONFIGURE OUTPUT ${generated}/cli/version.hpp CONTENT
     "#pragma once\n\nnamespace klock {\ninline constexpr const char* k_version = \"${PROJECT_VERSION}\";\n}\n")

# Errors are values, and the code that would clean up after an exception takes much of the compiler's time. Only these
# files need exceptions: CLI11 throws, and main() reports what a library has thrown.
add_compile_options(-fno-exceptions)
set_source_files_properties(cli/app.cpp main.cpp PROPERTIES COMPILE_OPTIONS -fexceptions SKIP_PRECOMPILE_HEADERS ON)

klock_precompile(klock_headers)

function(klock_module module)
  string(REPLACE "/" "_" target klock_${module})
  if(module STREQUAL store)  # its sub-folders are modules of their own
    file(GLOB sources CONFIGURE_DEPENDS store/*.cpp)
  else()
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${module}/*.cpp)
  endif()
  add_library(${target} STATIC ${sources})
  target_include_directories(${target} PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${generated})
  target_link_libraries(${target} PUBLIC ${ARGN})
  target_precompile_headers(${target} REUSE_FROM klock_headers)
endfunction()

klock_module(util PkgConfig::libmd PkgConfig::libutf8proc Threads::Threads)
klock_module(proc klock_util)
klock_module(config klock_util)
klock_module(net klock_config PkgConfig::openssl)
klock_module(lease klock_util nlohmann_json::nlohmann_json)
klock_module(jobs klock_lease)
klock_module(holder klock_lease klock_proc)
klock_module(output klock_jobs nlohmann_json::nlohmann_json)
klock_module(supervise klock_proc)
klock_module(flock klock_proc)
klock_module(store/local klock_holder klock_jobs nlohmann_json::nlohmann_json)
klock_module(store/redis klock_jobs klock_net PkgConfig::hiredis)
klock_module(store/redlock klock_store_redis)
klock_module(store/rules klock_lease)
klock_module(store/postgres klock_store_rules klock_jobs klock_net PkgConfig::libpq)
klock_module(store klock_store_local klock_store_redis klock_store_redlock klock_store_postgres)
klock_module(journal klock_lease)
klock_module(app klock_store klock_flock klock_supervise klock_output klock_journal PkgConfig::libxxhash)
klock_module(commands klock_app)
klock_module(cli klock_commands)

# klock uses only the headers of these two. Their targets may also ask for a compiled library.
target_include_directories(klock_cli SYSTEM PRIVATE $<TARGET_PROPERTY:CLI11::CLI11,INTERFACE_INCLUDE_DIRECTORIES>)
target_include_directories(klock_config SYSTEM PRIVATE
                           $<TARGET_PROPERTY:tomlplusplus::tomlplusplus,INTERFACE_INCLUDE_DIRECTORIES>)

add_executable(klock main.cpp)
set_target_properties(klock PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
target_link_libraries(klock PRIVATE klock_cli)
